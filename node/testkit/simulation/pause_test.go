package simulation

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

func (c *simCluster) isolateAll(isolated bool) {
	for _, n := range c.all() {
		c.isolate(n, isolated)
	}
}

// startRetriedChild starts a run whose child has retries and runs on n, and whose root does not.
func (c *simCluster) startRetriedChild(n *simNode, duration string) (root state.ExecutionID, child string) {
	for {
		root = c.trigger("retrying@"+c.waitLeader().name, duration)
		if child = root.Run + ":2:1"; c.waitRunning(child).node == n.name {
			return root, child
		}
	}
}

func (c *simCluster) follower() *simNode {
	l := c.waitLeader()
	return slices.DeleteFunc(c.all(), func(n *simNode) bool { return n == l })[0]
}

// No node reaches another, twice. Only an outage beyond the limit restarts anything.
func TestSimOutage(t *testing.T) {
	for outage, survives := range map[time.Duration]bool{8 * time.Second: true, 2 * time.Minute: true, pyexec.PauseLimit + simAbandonAfter: false} {
		t.Run(outage.String(), func(t *testing.T) {
			inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
				duration := outage + 40*time.Second
				root, child := c.startRetriedChild(c.follower(), duration.String())
				c.waitLongLease(root.String())
				for _, d := range []time.Duration{outage, 9 * time.Second} {
					c.isolateAll(true)
					time.Sleep(d)
					c.isolateAll(false)
					time.Sleep(simAbandonAfter)
				}
				c.awaitValue(root, duration+time.Minute, `"`+duration.String()+`"`)
				first, retries := c.effects.forExecution(child)[0], c.effects.forExecution(root.Run+":2:2")
				if survived := first.resumes == 2 && len(retries) == 0; survived != survives || first.killed == survives {
					t.Errorf("first %+v, then %+v", first, retries)
				}
			})
		})
	}
}

// A node returns with its session intact, after the leader has replaced a paused attempt.
func TestSimReplacedAttemptNeverResumes(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		n := c.follower()
		neighbor := c.trigger("work@"+n.name, "60s")
		root, child := c.startRetriedChild(n, "40s")
		c.waitLongLease(neighbor.String())
		c.isolate(n, true)
		retry := c.waitRunning(root.Run + ":2:2")
		c.simNet.change(func() { c.simNet.latency = 100 * time.Millisecond })
		c.isolate(n, false)
		c.awaitValue(neighbor, time.Minute, `"60s"`)
		if first := c.effects.forExecution(child)[0]; first.resumes > 0 || !first.killed || first.end > retry.start {
			t.Errorf("first %+v, then %+v", first, retry)
		}
	})
}

// The abort of a cancelled attempt is not what keeps it from resuming.
func TestSimCancelledAttemptNeverResumes(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		n := c.follower()
		root, child := c.startRetriedChild(n, "40s")
		n.runner.ignoreAborts()
		c.isolate(n, true)
		c.eventually("the attempt is paused", simAbandonAfter, func() bool { return slices.Contains(n.runner.Paused(), child) })
		l := c.waitLeader()
		if reply, err := l.coord.Decide(t.Context(), &runs.Cancel{Workspace: l.store.View().Execution(root).Workspace, Execution: root.String()}); err != nil || reply.Err != nil {
			t.Fatal(err, reply.Err)
		}
		c.isolate(n, false)
		c.eventually("the attempt is killed", simAbandonAfter, func() bool { return c.effects.forExecution(child)[0].killed })
		if first := c.effects.forExecution(child)[0]; first.resumes > 0 {
			t.Errorf("it has resumed: %+v", first)
		}
	})
}

// A task with lease= is killed when that expires.
func TestSimExplicitLeaseIsNotPaused(t *testing.T) {
	programs := maps.Clone(simPrograms)
	programs["leased"] = func(p *simProcess, arg string) (string, error) {
		return p.submitWith(withOptions(map[string]any{"lease": 20_000}), "work", arg)
	}
	inCluster(t, 3, 2, programs, func(t *testing.T, c *simCluster) {
		child := c.trigger("leased", "5m").Run + ":2:1"
		c.waitRunning(child)
		c.waitLongLease(child)
		c.isolateAll(true)
		time.Sleep(15 * time.Second)
		if got := c.effects.forExecution(child)[0]; !got.killed {
			t.Errorf("after 7/10 of its lease: %+v", got)
		}
		c.isolateAll(false)
	})
}
