package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/oklog/ulid/v2"
)

var repeatable = state.Options{Retries: &state.Retries{Limit: new(3)}}

// backlog submits runs of work to one leader.
type backlog struct {
	*simCluster
	l         *simNode
	workspace string
}

func newBacklog(c *simCluster) *backlog {
	c.await(c.trigger("work", "1ms"), time.Minute)
	time.Sleep(30 * time.Second) // all nodes become voters
	l := c.waitLeader()
	return &backlog{c, l, l.store.View().WorkspaceByName("p", "w").ID}
}

func (b *backlog) decide[R any](r core.RequestFor[R]) R {
	b.t.Helper()
	reply, err := b.l.coord.Decide(b.t.Context(), r)
	if err != nil || reply.Err != nil {
		b.t.Fatal(err, reply.Err)
	}
	return reply.To(r).Response
}

func (b *backlog) add(n int, duration string, options state.Options) (ids []state.ExecutionID) {
	for range n {
		id, _ := state.ParseExecutionID(b.decide(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: b.workspace, Module: "m", Target: "work",
			Arguments: []state.Value{{Data: fmt.Appendf(nil, "%q", duration)}}, Options: options}).ExecutionID)
		ids = append(ids, id)
	}
	return ids
}

func (b *backlog) pause()  { b.decide(&workspaces.PauseWorkspace{Workspace: b.workspace}) }
func (b *backlog) resume() { b.decide(&workspaces.ResumeWorkspace{Workspace: b.workspace}) }

// withheld returns the executions that are assigned, but have not started.
func (b *backlog) withheld() (ids []state.ExecutionID) {
	for e := range b.l.store.View().Unfinished(b.workspace) {
		if e.Session != "" && len(b.effects.forExecution(e.ID().String())) == 0 {
			ids = append(ids, e.ID())
		}
	}
	return ids
}

// fill queues short runs, and returns once some are prefetched.
func (b *backlog) fill(n int) []state.ExecutionID {
	b.pause()
	ids := b.add(n, "2ms", repeatable)
	b.resume()
	b.eventually("prefetch", time.Second, func() bool { return len(b.withheld()) > 5*len(b.live()) })
	return ids
}

// finish waits for runs, and checks that no node has exceeded its two slots.
func (b *backlog) finish(ids []state.ExecutionID) {
	b.t.Helper()
	for _, id := range ids {
		b.awaitValue(id, time.Minute, `"2ms"`)
	}
	all := b.effects.list()
	for i, e := range all {
		running := 0
		for _, earlier := range all[:i] {
			if earlier.node == e.node && earlier.end > e.start {
				running++
			}
		}
		if running >= 2 {
			b.t.Fatalf("%s started beside %d others", e.execution, running)
		}
	}
}

func (b *backlog) finishWithoutPrefetch(ids []state.ExecutionID) {
	b.t.Helper()
	for b.l.store.View().Execution(ids[len(ids)-1]).Result == nil {
		if ahead := slices.DeleteFunc(b.withheld(), func(id state.ExecutionID) bool { return !slices.Contains(ids, id) }); len(ahead) > 2 {
			b.t.Fatalf("%v are prefetched", ahead)
		}
		time.Sleep(time.Millisecond)
	}
}

func TestSimPrefetchSavesCommits(t *testing.T) {
	inCluster(t, 1, 2, simPrograms, func(t *testing.T, c *simCluster) {
		b := newBacklog(c)
		ids, before := b.fill(400), b.l.store.Index()
		b.finish(ids)
		if entries := b.l.store.Index() - before; entries > 130 { // a process lives for 7 ms
			t.Errorf("400 runs took %d entries", entries)
		}
	})
}

func TestSimPrefetchNeedsRetries(t *testing.T) {
	inCluster(t, 1, 2, simPrograms, func(t *testing.T, c *simCluster) {
		b := newBacklog(c)
		b.pause()
		b.add(100, "2ms", repeatable)
		ids := b.add(100, "2ms", state.Options{})
		b.resume()
		b.finishWithoutPrefetch(ids)
	})
}

func TestSimPrefetchPauseAndCancel(t *testing.T) {
	inCluster(t, 1, 2, simPrograms, func(t *testing.T, c *simCluster) {
		b := newBacklog(c)
		ids := b.fill(300)
		cancelled := slices.MaxFunc(b.withheld(), func(x, y state.ExecutionID) int { return slices.Index(ids, x) - slices.Index(ids, y) })
		b.decide(&runs.Cancel{Workspace: b.workspace, Execution: cancelled.String()})
		c.eventually("prefetch", time.Second, func() bool { return len(b.withheld()) > 5 })
		b.pause()
		started := len(c.effects.list())
		time.Sleep(time.Second)
		if n := len(c.effects.list()) - started; n > 2 || len(b.withheld()) > 0 { // two may be on their way
			t.Errorf("after the pause, %d started and %v are assigned", n, b.withheld())
		}
		b.resume()
		b.finish(slices.DeleteFunc(ids, func(id state.ExecutionID) bool { return id == cancelled }))
		if len(c.effects.forExecution(cancelled.String())) > 0 {
			t.Error("the cancelled run has started")
		}
	})
}

func TestSimPrefetchYieldsToPriority(t *testing.T) {
	inCluster(t, 1, 2, simPrograms, func(t *testing.T, c *simCluster) {
		b := newBacklog(c)
		b.fill(600)
		for _, options := range []state.Options{repeatable, {}} {
			options.Priority = new(9)
			c.awaitValue(b.add(1, "2ms", options)[0], 110*time.Millisecond, `"2ms"`)
		}
	})
}

// Calls behind unexpectedly long ones return to the queue, and use no attempt.
func TestSimPrefetchTimesOut(t *testing.T) {
	inCluster(t, 1, 2, simPrograms, func(t *testing.T, c *simCluster) {
		b := newBacklog(c)
		b.pause()
		b.add(100, "2ms", repeatable)
		long, ids := b.add(2, "5s", repeatable), b.add(50, "2ms", repeatable)
		b.resume()
		c.eventually("prefetch behind long calls", time.Second, func() bool {
			return len(c.effects.forExecution(long[1].String())) > 0 && len(b.withheld()) > 0
		})
		c.eventually("the return", 110*time.Millisecond, func() bool { return len(b.withheld()) == 0 })
		b.finish(ids)
		for _, id := range ids {
			if len(c.effects.forExecution(id.String())) != 1 {
				t.Errorf("%s did not run", id)
			}
		}
	})
}

func TestSimPrefetchFaults(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(b *backlog, follower *simNode){
		"the leader dies": func(b *backlog, _ *simNode) { b.l.kill() },
		"a follower dies": func(_ *backlog, n *simNode) { n.kill() },
		"the leader freezes": func(b *backlog, _ *simNode) {
			b.l.freeze()
			time.Sleep(4 * time.Second)
			b.l.thaw()
		},
		"connections break": func(b *backlog, n *simNode) {
			for i := range 20 {
				b.cutStreams(n)
				time.Sleep(time.Duration(i) * time.Millisecond)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
				b := newBacklog(c)
				ids := b.fill(500)
				fault(b, slices.DeleteFunc(c.live(), func(n *simNode) bool { return n == b.l })[0])
				b.finish(ids)
			})
		})
	}
}

// A node that restarts before its session is lost reports what it had received. The rest uses no attempt.
func TestSimPrefetchSurvivesRestart(t *testing.T) {
	inCluster(t, 1, 2, simPrograms, func(t *testing.T, c *simCluster) {
		b := newBacklog(c)
		ids := b.fill(200)
		b.l.kill()
		withheld := b.withheld()
		c.restart(b.l)
		b.l = c.waitLeader()
		b.finish(ids)
		lost := slices.DeleteFunc(slices.Clone(withheld), func(id state.ExecutionID) bool { return len(c.effects.forExecution(id.String())) == 1 })
		if len(lost) > 2 { // two may have had a slot
			t.Errorf("%d of %d executions that had not started lost an attempt", len(lost), len(withheld))
		}
	})
}

// The results of a steady sender share the entries of its submissions, and the last one still arrives.
// A client that waits for each result is never delayed.
func TestSimResultsPiggyback(t *testing.T) {
	inCluster(t, 1, 8, simPrograms, func(t *testing.T, c *simCluster) {
		b := newBacklog(c)
		for range 30 {
			c.await(b.add(1, "3ms", state.Options{})[0], 4*time.Millisecond)
		}
		before := b.l.store.Index()
		var last state.ExecutionID
		for range 200 {
			last = b.add(1, "3ms", state.Options{})[0]
			time.Sleep(2 * time.Millisecond)
		}
		c.await(last, 20*time.Millisecond)
		if entries := b.l.store.Index() - before; entries > 220 {
			t.Errorf("200 runs took %d entries", entries)
		}
	})
}
