package consensus

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRemovalStatus(t *testing.T) {
	t.Parallel()
	// Capitals are voters; * is the leader, ! is unresponsive, ~ is behind, - is being removed.
	for servers, want := range map[string]RemovalStatus{
		"A* B C x-":      Removable, // no longer a voter
		"A* B C X- d":    AwaitsReplacement,
		"A* B C X-! d":   AwaitsReplacement,
		"A* B C D X-":    Removable,
		"A* B C X-":      AwaitsReplacement, // one of the four is about to be removed
		"A* B X-":        Removable,
		"A* B X-!":       Removable,
		"A* B! X-":       AwaitsMajority,
		"A* B! X- d":     AwaitsReplacement,
		"A* B! X- d-":    AwaitsMajority,
		"A* B X- d!":     Removable, // an unresponsive node is not a replacement
		"A* B X- d~":     AwaitsReplacement,
		"X*-":            AwaitsMajority,
		"X*- b":          AwaitsReplacement,
		"X*- B":          AwaitsReplacement,
		"X*- B C":        AwaitsReplacement, // transfers leadership first
		"A* B C D! X-":   Removable,
		"A* B C! D! X-":  AwaitsMajority,
		"A* B C! D! X-!": AwaitsMajority,
	} {
		var s Health
		for _, word := range strings.Fields(servers) {
			s.Servers = append(s.Servers, ServerHealth{ID: strings.ToLower(word[:1]), Voter: word[:1] != strings.ToLower(word[:1]),
				Leader: strings.Contains(word, "*"), Leaving: strings.Contains(word, "-"), Alive: !strings.Contains(word, "!"), Healthy: !strings.ContainsAny(word, "!~")})
		}
		if got := s.RemovalStatus("x"); got != want {
			t.Errorf("%s: got %d, want %d", servers, got, want)
		}
	}
}

func (c *testCluster) markLeaving(ids ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range ids {
		c.leaving[id] = true
	}
}

// A voter that an operator has removed is replaced without waiting for a timeout, whether it is
// dead or alive, leader or follower. The number of voters never drops.
func TestLeavingVoterIsReplacedImmediately(t *testing.T) {
	t.Parallel()
	for name, pick := range map[string]func(c *testCluster) (leaving *testNode, dead bool){
		"a healthy follower": func(c *testCluster) (*testNode, bool) { return c.follower(), false },
		"a dead follower":    func(c *testCluster) (*testNode, bool) { return c.follower(), true },
		"the leader":         func(c *testCluster) (*testNode, bool) { return c.leader(), false },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, voters(3), withConfig(func(cfg *Config) { cfg.ReplaceAfter = time.Hour }))
				c.write("a")
				leaving, dead := pick(c)
				c.add("n3").start()
				eventually(t, "a replica", time.Minute, func() bool { return len(c.serverNames()) == 4 })
				defer c.watchVoters(3)()
				if dead {
					leaving.kill()
				}
				c.markLeaving(leaving.name)
				eventually(t, "the replacement", time.Minute, func() bool {
					return slices.Contains(c.voterNames(), "n3") && !slices.Contains(c.voterNames(), leaving.name)
				})
				if s, _ := c.leader().host.Health(); s.RemovalStatus(leaving.name) != Removable || c.voterCount() != 3 {
					t.Fatalf("the node is not removable: %+v", s)
				}
				c.write("b")
			})
		})
	}
}

func (c *testCluster) follower() *testNode {
	l := c.leader()
	return c.nodes[slices.IndexFunc(c.nodes, func(n *testNode) bool { return n != l })]
}

// The only voter of two nodes can be removed: the other one takes its place.
func TestOnlyVoterIsReplaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.write("a")
		c.add("n1").start()
		eventually(t, "a replica", time.Minute, func() bool { return len(c.serverNames()) == 2 })
		c.markLeaving("n0")
		eventually(t, "the other node is the only voter", time.Minute, func() bool { return slices.Equal(c.voterNames(), []string{"n1"}) })
		c.write("b")
	})
}

// All machines are replaced one after another, each as soon as the previous one is removed, and
// quorum is never lost.
func TestRollingReplacementOfAllNodes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, voters(3))
		for i, newName := range []string{"n3", "n4", "n5"} {
			c.write(newName)
			old := c.nodes[i]
			c.add(newName).start()
			if i == 1 {
				old.kill()
			}
			c.markLeaving(old.name)
			eventually(t, "the node is removable", time.Minute, func() bool {
				s, ok := c.leader().host.Health()
				return ok && len(s.Servers) == 4 && s.RemovalStatus(old.name) == Removable
			})
			c.mu.Lock()
			c.removed[old.name] = true
			c.mu.Unlock()
			eventually(t, "the node is removed", time.Minute, func() bool { return !slices.Contains(c.serverNames(), old.name) })
			old.kill()
		}
		c.write("end")
		if got := c.voterNames(); !slices.Equal(got, []string{"n3", "n4", "n5"}) {
			t.Fatal(got)
		}
	})
}

// A new leader reports which voters have responded to it. The dead previous leader is not among
// them.
func TestNewLeaderHasNotHeardFromDeadLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, voters(3))
		dead := c.leader()
		dead.kill()
		next := c.leader()
		var s Health
		eventually(t, "a health report", time.Minute, func() (ok bool) { s, ok = next.host.Health(); return ok })
		for _, srv := range s.Servers {
			if srv.Responded != (srv.ID != dead.name) {
				t.Errorf("%s: Responded = %v", srv.ID, srv.Responded)
			}
		}
	})
}
