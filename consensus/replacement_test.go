package consensus

import (
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// addReplacement adds a node that claims the given former IDs.
func (c *testCluster) addReplacement(name string, former ...string) *testNode {
	n := c.add(name)
	n.dir.lineage.Former = former
	n.start()
	return n
}

// watchVoters fails the test if the number of voters drops below minimum before stop is called.
func (c *testCluster) watchVoters(minimum int) (stop func()) {
	done, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			c.mu.Lock()
			hosts := map[string]*Host{}
			for _, n := range c.nodes {
				if n.up { // otherwise a restart may be replacing its host
					hosts[n.name] = n.host
				}
			}
			c.mu.Unlock()
			for name, host := range hosts {
				if _, _, isLeader := host.Leader(); isLeader && len(host.voterIDs()) < minimum {
					c.t.Errorf("%s is the leader with only %d voters", name, len(host.voterIDs()))
				}
			}
			select {
			case <-time.After(10 * time.Millisecond):
			case <-done:
				return
			}
		}
	}()
	return func() { close(done); <-stopped }
}

func (c *testCluster) serverNames() (ids []string) {
	for _, s := range c.leader().host.Servers() {
		ids = append(ids, s.ID)
	}
	slices.Sort(ids)
	return ids
}

func (c *testCluster) isRemoved(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.removed[id]
}

// An abandoned ID is removed immediately, the new ID replaces it as a voter, and the old one never
// rejoins.
func TestAbandonedVoterIsReplacedAndRemoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, voters(3))
		c.write("a")
		defer c.watchVoters(2)()
		old := c.nodes[2]
		old.kill()
		c.addReplacement("n3", "n2")
		eventually(t, "the replacement has taken over", time.Minute, func() bool {
			return slices.Equal(c.serverNames(), []string{"n0", "n1", "n3"}) && c.voterCount() == 3 && c.isRemoved("n2")
		})
		c.write("b")
		// If the old node returns later anyway, it is refused.
		old.start()
		eventually(t, "the fatal error", time.Minute, func() bool { return len(old.fatals()) == 1 })
		if got := old.fatals()[0].Error(); !strings.Contains(got, "was removed") {
			t.Fatal(got)
		}
		if diff := cmp.Diff([]string{"n0", "n1", "n3"}, c.serverNames()); diff != "" {
			t.Fatal(diff)
		}
	})
}

// False claims of a former ID must be ignored.
func TestFalseClaimsAreIgnored(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		kill, distinctNames bool
		former              func(c *testCluster) []string
	}{
		"claims all live nodes, including the leader": {former: func(*testCluster) []string { return []string{"n0", "n1", "n2"} }},
		"claims itself":                   {former: func(*testCluster) []string { return []string{"n3"} }},
		"claims a node with another name": {kill: true, distinctNames: true, former: func(*testCluster) []string { return []string{"n2"} }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, voters(3))
				c.mu.Lock()
				c.distinctNames = tc.distinctNames
				c.mu.Unlock()
				if tc.kill {
					c.nodes[2].kill()
				}
				c.addReplacement("n3", tc.former(c)...)
				time.Sleep(40 * time.Second)
				if diff := cmp.Diff([]string{"n0", "n1", "n2"}, c.voterNames()); diff != "" {
					t.Fatal(diff)
				}
				if diff := cmp.Diff([]string{"n0", "n1", "n2", "n3"}, c.serverNames()); diff != "" {
					t.Fatal(diff)
				}
				if len(c.removed) > 0 {
					t.Fatalf("removed %v", c.removed)
				}
			})
		})
	}
}

// A node that is missing from gossip but responds counts as alive.
func TestClaimOnNodeMissingFromGossipIsIgnored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, voters(3))
		c.mu.Lock()
		for _, observer := range []string{"n0", "n1", "n3"} {
			c.hidden[[2]string{observer, "n2"}] = true
		}
		c.mu.Unlock()
		c.addReplacement("n3", "n2")
		time.Sleep(40 * time.Second)
		if diff := cmp.Diff([]string{"n0", "n1", "n2"}, c.voterNames()); diff != "" || len(c.removed) > 0 {
			t.Fatal(diff, c.removed)
		}
	})
}

// Nodes abandon their IDs one after another while leaders are killed at arbitrary times.
// Acknowledged writes survive, there are always at least two voters, and only the replacements
// remain in the end.
func TestIdentityChurn(t *testing.T) {
	t.Parallel()
	for seed := range seeds(2) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { churnIdentities(t, rand.New(rand.NewSource(seed))) })
		})
	}
}

func churnIdentities(t *testing.T, rng *rand.Rand) {
	c := newCluster(t, 3, voters(3), withConfig(func(cfg *Config) { cfg.StableFor = 3 * time.Second }))
	defer c.watchVoters(2)()
	var want []string
	writeNext := func() {
		want = append(want, fmt.Sprint("w", len(want)))
		c.write(want[len(want)-1])
	}
	alive := slices.Clone(c.nodes)
	for i := range 4 {
		writeNext()
		k := rng.Intn(len(alive))
		old := alive[k]
		old.kill()
		writeNext()
		alive[k] = c.addReplacement(fmt.Sprint("h", i), append(slices.Clone(old.dir.lineage.Former), old.name)...)
		for range rng.Intn(5) { // kill the leader during the replacement
			time.Sleep(time.Duration(rng.Intn(2000)) * time.Millisecond)
			l := c.leader()
			l.kill()
			l.start()
		}
		writeNext()
		eventually(t, "the replacement is a voter and the old ID is removed", 2*time.Minute, func() bool {
			return c.voterCount() == 3 && len(c.serverNames()) == 3 && c.isRemoved(old.name)
		})
	}
	writeNext()
	for _, n := range alive {
		eventually(t, "all nodes have caught up", time.Minute, func() bool { return n.machine.Index() == uint64(len(want)) })
		if diff := cmp.Diff(want, n.machine.snapshot()); diff != "" {
			t.Fatalf("node %s: %s", n.name, diff)
		}
	}
}
