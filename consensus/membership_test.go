package consensus

import (
	"fmt"
	"math/rand"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"
)

// voterNames returns the voters in the leader's configuration.
func (c *testCluster) voterNames() []string {
	ids := c.leader().host.voterIDs()
	slices.Sort(ids)
	return ids
}

func TestReplicasBecomeVotersInPairs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.write("a")
		c.add("n1").start()
		time.Sleep(30 * time.Second)
		if diff := cmp.Diff([]string{"n0"}, c.voterNames()); diff != "" {
			t.Fatalf("with two nodes: %s", diff)
		}
		if n := len(c.leader().host.Servers()); n != 2 {
			t.Fatalf("%d servers, want 2", n)
		}
		if diff := cmp.Diff([]string{"a"}, c.nodes[1].machine.snapshot()); diff != "" {
			t.Fatalf("the replica: %s", diff)
		}
		c.add("n2").start()
		eventually(t, "three voters", time.Minute, func() bool { return c.voterCount() == 3 })
		if a, b := c.nodes[0].host.ClusterID(), c.nodes[2].host.ClusterID(); a != b || a == "" {
			t.Fatalf("the cluster IDs are %q and %q", a, b)
		}
	})
}

func TestDeadVoterIsKeptUntilReplaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, voters(3), withConfig(func(cfg *Config) { cfg.ReplaceAfter = 15 * time.Second }))
		c.write("a")
		dead := c.nodes[2]
		dead.kill()
		time.Sleep(40 * time.Second)
		if diff := cmp.Diff([]string{"n0", "n1", "n2"}, c.voterNames()); diff != "" {
			t.Fatalf("without a replacement: %s", diff)
		}
		c.add("n3").start()
		eventually(t, "the replacement", 5*time.Minute, func() bool {
			return slices.Equal(c.voterNames(), []string{"n0", "n1", "n3"})
		})
		c.write("b")
		dead.start()
		time.Sleep(20 * time.Second)
		if diff := cmp.Diff([]string{"n0", "n1", "n3"}, c.voterNames()); diff != "" {
			t.Fatalf("after the dead voter returned: %s", diff)
		}
		if diff := cmp.Diff([]string{"a", "b"}, dead.machine.snapshot()); diff != "" {
			t.Fatalf("the restarted node is not an up-to-date replica: %s", diff)
		}
	})
}

func TestShortOutageKeepsVoters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, voters(3))
		c.add("n3").start()
		eventually(t, "a replica", time.Minute, func() bool { return len(c.serverNames()) == 4 })
		for _, n := range c.nodes[:3] { // a rolling restart
			n.kill()
			time.Sleep(10 * time.Second)
			n.start()
			time.Sleep(10 * time.Second)
		}
		if diff := cmp.Diff([]string{"n0", "n1", "n2"}, c.voterNames()); diff != "" {
			t.Fatal(diff)
		}
	})
}

func TestRemovedIDNeverRejoins(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.add("n3").start()
		eventually(t, "four servers", time.Minute, func() bool { return len(c.leader().host.Servers()) == 4 })
		removed := c.leader() // the hardest case: the leader itself
		c.mu.Lock()
		c.removed[removed.name] = true
		c.mu.Unlock()
		eventually(t, "the removal", time.Minute, func() bool {
			return !slices.ContainsFunc(c.leader().host.Servers(), func(s Server) bool { return s.ID == removed.name })
		})
		eventually(t, "the fatal error", time.Minute, func() bool { return len(removed.fatals()) == 1 })
		if got := removed.fatals()[0].Error(); !strings.Contains(got, "was removed") || !strings.Contains(got, "--join") {
			t.Fatal(got)
		}
		removed.kill()
		removed.start()
		time.Sleep(20 * time.Second)
		if slices.ContainsFunc(c.leader().host.Servers(), func(s Server) bool { return s.ID == removed.name }) {
			t.Fatal("the removed ID has rejoined")
		}
		if !removed.dir.current().Removed {
			t.Fatal("the removed node has not persisted its removal")
		}
		c.write("a")
	})
}

func TestVoterCountFollowsSetting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5)
		c.mu.Lock()
		c.voters = 4 // rounded down to 3
		c.mu.Unlock()
		eventually(t, "three voters", time.Minute, func() bool { return c.voterCount() == 3 })
		c.mu.Lock()
		c.voters = 5
		c.mu.Unlock()
		eventually(t, "five voters", time.Minute, func() bool { return c.voterCount() == 5 })
	})
}

// A follower that lags behind the compacted log receives the snapshot.
func TestFreshNodeGetsTheSnapshot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, withConfig(func(cfg *Config) {
			cfg.SnapshotBytes, cfg.SnapshotInterval, cfg.TrailingLogs = 500, time.Second, 10
		}))
		var want []string
		for i := range 300 {
			want = append(want, fmt.Sprint("w", i))
			c.write(want[i])
			time.Sleep(20 * time.Millisecond) // lets some snapshots happen
		}
		eventually(t, "the log is truncated", 3*time.Second, func() bool {
			s := c.leader().host.Stats()
			return s.FirstIndex >= 100 && s.LastIndex-s.FirstIndex <= 150
		})
		fresh := c.add("n3")
		fresh.start()
		eventually(t, "the new node has caught up", time.Minute, func() bool { return fresh.machine.Index() == 300 })
		if diff := cmp.Diff(want, fresh.machine.snapshot()); diff != "" {
			t.Fatal(diff)
		}
	})
}

// Acknowledged writes survive, exactly once and in order, when leaders are killed while nodes join
// and leave.
func TestChurn(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	for seed := range seeds(2) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { churn(t, rand.New(rand.NewSource(seed))) })
		})
	}
}

// seeds returns n, or 20*n if COFLUX_SLOW=1.
func seeds(n int64) int64 {
	if os.Getenv("COFLUX_SLOW") == "1" {
		return 20 * n
	}
	return n
}

func churn(t *testing.T, rng *rand.Rand) {
	c := newCluster(t, 5, withConfig(func(cfg *Config) {
		cfg.SnapshotBytes, cfg.SnapshotInterval, cfg.TrailingLogs = 400, time.Second, 10
	}))
	var want []string
	for i := range 60 {
		want = append(want, fmt.Sprint("w", i))
		c.write(want[i])
		n := c.nodes[rng.Intn(5)]
		other := c.nodes[rng.Intn(5)]
		switch rng.Intn(4) {
		case 0:
			n.kill()
			time.Sleep(time.Duration(rng.Intn(2000)) * time.Millisecond)
			n.start()
		case 1:
			c.net.Cut(n.name, other.name, true)
			time.Sleep(time.Duration(rng.Intn(3000)) * time.Millisecond)
			c.net.Cut(n.name, other.name, false)
		case 2:
			n := c.leader()
			n.kill()
			time.Sleep(time.Duration(rng.Intn(500)) * time.Millisecond)
			n.start()
		}
	}
	c.awaitApplied(want...)
	for _, n := range c.nodes {
		if f := n.fatals(); len(f) > 0 {
			t.Fatalf("node %s: %v", n.name, f)
		}
	}
}

// A leader without gossip does not treat itself as dead.
func TestLeaderNeverDemotesItself(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, voters(3), withConfig(func(cfg *Config) { cfg.ReplaceAfter = 15 * time.Second }))
		c.add("n3").start()
		eventually(t, "a replica", time.Minute, func() bool { return len(c.serverNames()) == 4 })
		l := c.leader()
		c.mu.Lock()
		c.hidden[[2]string{l.name, l.name}] = true
		c.mu.Unlock()
		time.Sleep(30 * time.Second)
		if got := c.leader(); got != l || !slices.Contains(c.voterNames(), l.name) {
			t.Fatalf("the leader is %s, voters %v", got.name, c.voterNames())
		}
	})
}

func TestVoterChanges(t *testing.T) {
	t.Parallel()
	ids := func(s string) (out []raft.ServerID) {
		for _, id := range strings.Fields(s) {
			out = append(out, raft.ServerID(id))
		}
		return out
	}
	for name, tc := range map[string]struct {
		target, voters, healthy      int
		dead, spare, candidates      string
		wantPromotions, wantDemotion string
	}{
		"a single candidate waits for a second":       {target: 5, voters: 1, healthy: 1, candidates: "b"},
		"a pair":                                      {target: 5, voters: 1, healthy: 1, candidates: "b c", wantPromotions: "b c"},
		"one of three candidates is not promoted":     {target: 5, voters: 1, healthy: 1, candidates: "b c d", wantPromotions: "b c"},
		"only two of three candidates are promoted":   {target: 3, voters: 2, healthy: 2, spare: "b", candidates: "c", wantPromotions: "c"},
		"enough voters":                               {target: 3, voters: 3, healthy: 3, spare: "b c", candidates: "d e"},
		"dead without replacement":                    {target: 3, voters: 3, healthy: 2, dead: "c", spare: "b"},
		"dead, the replacement is promoted first":     {target: 3, voters: 3, healthy: 2, dead: "c", spare: "b", candidates: "d", wantPromotions: "d"},
		"dead, the replacement is a voter":            {target: 3, voters: 4, healthy: 3, dead: "c", spare: "b d", wantDemotion: "c"},
		"two dead of five are replaced one at a time": {target: 5, voters: 5, healthy: 3, dead: "d e", spare: "b c", candidates: "f g", wantPromotions: "f"},
		"two dead, one replacement is a voter":        {target: 5, voters: 6, healthy: 4, dead: "d e", spare: "b c f", candidates: "g", wantDemotion: "d"},
		"never below a healthy majority":              {target: 3, voters: 4, healthy: 2, dead: "c d", spare: "b"},
		"too many: dead voters are demoted first":     {target: 3, voters: 5, healthy: 4, dead: "e", spare: "b c d", wantDemotion: "e"},
		"too many: never the leader":                  {target: 3, voters: 5, healthy: 5, spare: "b c d e", wantDemotion: "d e"},
		"too many: down to one":                       {target: 1, voters: 3, healthy: 3, spare: "b c", wantDemotion: "b c"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := computeChanges(tc.target, tc.voters, tc.healthy, ids(tc.dead), ids(tc.spare), ids(tc.candidates))
			want := autopilot.RaftChanges{Promotions: ids(tc.wantPromotions), Demotions: ids(tc.wantDemotion)}
			if !slices.Equal(got.Promotions, want.Promotions) || !slices.Equal(got.Demotions, want.Demotions) {
				t.Fatalf("got %+v, want %+v", got, want)
			}
		})
	}
}
