package consensus

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// An idle leader sends little to its followers, yet they learn of each commit immediately, even
// after a restart.
func TestIdleLeaderSendsLittleTraffic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, voters(3))
		c.write("first")
		time.Sleep(10 * time.Second)
		writesBefore := c.net.Writes()
		time.Sleep(10 * time.Second)
		if perFollower := (c.net.Writes() - writesBefore) / 10 / 2; perFollower > 50 {
			t.Errorf("%d writes per second to each follower of an idle leader", perFollower)
		} else {
			t.Logf("%d writes per second to each follower of an idle leader", perFollower)
		}
		c.write("second")
		eventually(t, "all nodes have applied the commit", 5*time.Millisecond, func() bool { return c.allApplied(2) })
		for _, n := range c.nodes {
			if n != c.leader() {
				n.kill()
				n.start()
			}
		}
		eventually(t, "all nodes have applied both commits after a restart", 5*time.Second, func() bool { return c.allApplied(2) })
	})
}

// A leader that stalls for 200 ms every second keeps its leadership.
func TestLeadershipSurvivesShortPauses(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, voters(3))
		leader := c.leader()
		_, term, _ := leader.host.Leader()
		for range 600 {
			for _, cut := range []bool{true, false} {
				for _, n := range c.nodes {
					if n != leader {
						c.net.CutBoth(leader.name, n.name, cut)
					}
				}
				if cut {
					time.Sleep(200 * time.Millisecond)
				}
			}
			time.Sleep(800 * time.Millisecond)
		}
		if _, currentTerm, isLeader := leader.host.Leader(); !isLeader || currentTerm != term {
			t.Errorf("leadership was lost: the term was %d and is now %d", term, currentTerm)
		}
	})
}

// The context returned by LeaderContext is cancelled as soon as the next leader is known.
func TestLeaderContextIsCancelledOnLeaderChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, voters(3))
		old := c.leader()
		for _, n := range c.nodes {
			if n.host.LeaderContext("another").Err() == nil {
				t.Errorf("%s considers another node the leader", n.name)
			}
		}
		time.Sleep(time.Minute)
		var contexts []context.Context
		for _, n := range c.nodes {
			contexts = append(contexts, n.host.LeaderContext(old.host.ID()))
		}
		if err := old.host.TransferLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		for i, leaderCtx := range contexts {
			eventually(t, c.nodes[i].name+" learns of the next leader", 200*time.Millisecond, func() bool { return leaderCtx.Err() != nil })
		}
	})
}

// A former leader that now follows a newer one sends no commit notifications to its former
// followers, because their entries may differ.
func TestFormerLeaderSendsNoCommitNotifications(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5)
		c.write("first")
		old := c.leader()
		follower := c.nodes[(slices.Index(c.nodes, old)+1)%len(c.nodes)]
		cut := func(from *testNode, cut bool) {
			for _, n := range c.nodes {
				if n != old && n != follower {
					c.net.CutBoth(from.name, n.name, cut)
				}
			}
		}
		cut(old, true)
		cut(follower, true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := old.host.Propose(ctx, encodeEntry(1, "lost")); err == nil {
			t.Fatal("a minority of two out of five nodes committed an entry")
		}
		c.write("second")
		cut(old, false)
		eventually(t, "the former leader has caught up as a follower", time.Minute, func() bool { return old.machine.Index() == 2 })
		time.Sleep(time.Second) // enough time for the follower to apply the lost entry
		if list := follower.machine.snapshot(); slices.Contains(list, "lost") {
			t.Errorf("%s applied %q, which was never committed", follower.name, list)
		}
		cut(follower, false)
	})
}
