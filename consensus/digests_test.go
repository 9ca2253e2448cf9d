package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/coflux-mesh/coflux/consensus/transport"
)

func TestClassifyDigest(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		local  uint64
		voters int
		known  []uint64
		want   verdict
	}{
		"single voter":          {1, 1, []uint64{1}, consistentState},
		"all agree":             {1, 3, []uint64{1, 1, 1}, consistentState},
		"no peer responds":      {1, 3, []uint64{1}, consistentState},
		"another node is wrong": {1, 3, []uint64{1, 1, 2}, consistentState},
		"this node is wrong":    {2, 3, []uint64{1, 1, 2}, wrongState},
		"a replica is wrong":    {2, 3, []uint64{1, 1}, wrongState},
		"a replica differs from the only reachable voter": {2, 3, []uint64{1}, divergedState},
		"all differ":                             {1, 3, []uint64{1, 2, 3}, divergedState},
		"one of two":                             {1, 2, []uint64{1, 2}, divergedState},
		"two of three, the third is down":        {1, 3, []uint64{1, 2}, divergedState},
		"two of five are wrong":                  {1, 5, []uint64{1, 1, 1, 2, 3}, consistentState},
		"this node is one of the two wrong ones": {3, 5, []uint64{1, 1, 1, 2, 3}, wrongState},
		"no majority among five":                 {1, 5, []uint64{1, 1, 2, 2, 3}, divergedState},
	} {
		if got := classifyDigest(c.local, c.voters, c.known); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

// When one of three replicas is corrupted, only that replica stops, and it reports its state as
// damaged. When a second replica is corrupted differently, no node stops, and all log the
// divergence.
func TestDivergentReplicas(t *testing.T) {
	t.Parallel()
	for _, corrupted := range []int{1, 2} {
		t.Run(fmt.Sprint(corrupted), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, voters(3))
				for i := range 20 {
					c.write(fmt.Sprint("entry", i))
				}
				time.Sleep(10 * time.Second)
				for _, n := range c.nodes {
					if n.host.Diverged() || len(n.fatals()) > 0 {
						t.Fatalf("%s reports divergence although the replicas agree: %v", n.name, n.fatals())
					}
				}
				for i := range corrupted {
					c.nodes[i].machine.corrupt(3, fmt.Sprint("wrong", i))
				}
				time.Sleep(10 * time.Second)
				for i, n := range c.nodes {
					var damage *logstore.DamageError
					stopped := slices.ContainsFunc(n.fatals(), func(err error) bool { return errors.As(err, &damage) })
					if stopped != (corrupted == 1 && i == 0) || n.host.Diverged() != (corrupted == 2) {
						t.Errorf("%s: stopped %v, diverged %v", n.name, n.fatals(), n.host.Diverged())
					}
				}
			})
		})
	}
}

// A node whose state was corrupted in memory rejoins as a new replica with the state of the others.
func TestCorruptReplicaRejoinsClean(t *testing.T) {
	t.Parallel()
	damaged := make(chan *logstore.DamageError, 3)
	c := newDiskCluster(t, 3, withDiskConfig(func(cfg *Config) {
		cfg.Fatal = func(err error) {
			var d *logstore.DamageError
			if errors.As(err, &d) {
				damaged <- d
				return
			}
			t.Errorf("halted: %v", err)
		}
	}))
	c.write(0, 10)
	for _, name := range []string{"n0", "n1", "n2"} {
		c.awaitSavedPeers(name)
	}
	leaderName, _ := c.leader()
	victim := "n1"
	if leaderName == victim {
		victim = "n2"
	}
	eventually(t, "all entries", time.Minute, func() bool { return c.nodes[victim].machine.Index() == 10 })
	c.nodes[victim].machine.corrupt(3, "wrong")
	damage := <-damaged
	c.kill(victim)
	if err := Quarantine(context.Background(), QuarantineConfig{Secrets: transport.SingleSecret(testSecret), Path: c.dir(victim), Damage: damage, Network: transport.TCP()}); err != nil {
		t.Fatal(err)
	}
	c.start(victim)
	c.write(10, 12)
	eventually(t, "the state matches the other nodes", time.Minute, func() bool {
		return slices.Equal(c.nodes[victim].machine.snapshot(), entries(0, 12))
	})
}
