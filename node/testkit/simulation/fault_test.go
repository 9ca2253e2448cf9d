package simulation

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/oklog/ulid/v2"
)

// The leader freezes with assignments in flight. Assignments that it sends after the next leader
// has taken over start no executions.
func TestSimFrozenLeaderHoldsAssignments(t *testing.T) {
	inCluster(t, 3, 4, simPrograms, func(t *testing.T, c *simCluster) {
		l := c.waitLeader()
		for _, o := range c.all() {
			if o != l {
				c.simNet.change(func() { c.simNet.cuts[[2]string{l.name, o.name}] = true })
			}
		}
		var ids []state.ExecutionID
		for range 9 {
			ids = append(ids, c.trigger("work", "2s"))
		}
		l.freeze()
		c.simNet.change(func() { clear(c.simNet.cuts) })
		time.Sleep(6 * time.Second)
		l.thaw()
		for _, id := range ids {
			c.awaitValue(id, 20*time.Second, `"2s"`)
		}
	})
}

// The leader's node dies under load. The next leader places nothing on it, so runs that had no
// execution there do not fail.
func TestSimPlacesOnReconciledSessionsOnly(t *testing.T) {
	inCluster(t, 3, 8, simPrograms, func(t *testing.T, c *simCluster) {
		l := c.waitLeader()
		l.kill()
		start := c.clock()
		for range 20 {
			c.awaitValue(c.trigger("flow", "5ms"), 5*time.Second, `"5ms"`)
		}
		if elapsed := c.clock() - start; elapsed > simAbandonAfter {
			t.Errorf("twenty short runs took %v", elapsed)
		}
	})
}

// An agent stops reading. Its stream is closed when its queue is full, the leader continues, and
// the agent reconciles.
func TestSimSlowAgentIsDisconnected(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		root, child := c.startCrossNodeRun("4s")
		n, l := c.node(child.node), c.waitLeader()
		n.freeze()
		hub, session := l.coord.Leader().Agents, n.agent.Session()
		s := hub.Conn(session)
		for range 32 { // fill the socket's buffers, so that the writer is blocked
			s.Send(&wire.Frame{Outcome: &wire.Outcome{Execution: strings.Repeat("x", 256<<10)}})
			time.Sleep(time.Millisecond)
		}
		for i := range 2*wire.MaxQueuedFrames + 2 {
			s.Send(&wire.Frame{Outcome: &wire.Outcome{Execution: fmt.Sprintf("Rnone:%d:1", i+1)}})
		}
		c.awaitValue(c.trigger("flow", "1ms"), time.Second, `"1ms"`)
		c.eventually("the leader closes the stream", time.Second, func() bool {
			_, connected := hub.Soft().Sessions[session]
			return !connected
		})
		time.Sleep(time.Second)
		n.thaw()
		c.awaitValue(root, 20*time.Second, `"4s"`)
	})
}

// Waits of many kinds race with the results that they wait for. No wake-up or slot is lost.
func TestSimWakeUpsAreNotLost(t *testing.T) {
	heavy.Skip(t)
	programs := map[string]program{"work": work, "race": func(p *simProcess, arg string) (string, error) {
		r := newProgramRand(arg)
		for range 40 {
			var handles []string
			for range 1 + r.IntN(3) {
				h, err := p.submit("work", fmt.Sprint(r.IntN(3000), "us"))
				if err != nil {
					return "", err
				}
				handles = append(handles, h)
			}
			p.sleep(time.Duration(r.IntN(4000)) * time.Microsecond)
			timeout := []time.Duration{-1, -1, 0, time.Millisecond, 3 * time.Millisecond}[r.IntN(5)]
			if _, err := p.waitAny(timeout, handles...); err != nil {
				return "", err
			}
			if r.IntN(2) == 0 {
				continue // do not wait for the remaining handles
			}
			for _, h := range handles {
				if _, err := p.result(h); err != nil {
					return "", err
				}
			}
		}
		return "done", nil
	}}
	inCluster(t, 1, 1, programs, func(t *testing.T, c *simCluster) {
		for seed := range 12 {
			c.awaitValue(c.trigger("race", fmt.Sprint(seed)), time.Minute, `"done"`)
		}
		var ids []state.ExecutionID
		for seed := range 8 {
			ids = append(ids, c.trigger("race", fmt.Sprint(100+seed)))
		}
		for _, id := range ids {
			c.awaitValue(id, time.Minute, `"done"`)
		}
	})
}

// One of several awaited executions finishes, and then a new wait starts. Late results of the first
// wait do not occupy a slot.
func TestSimCompletedWaitsHoldNoSlot(t *testing.T) {
	programs := map[string]program{"work": work, "first": func(p *simProcess, mode string) (string, error) {
		var handles []string
		for _, d := range []string{"10ms", "200ms"} {
			h, err := p.submit("work", d)
			if err != nil {
				return "", err
			}
			handles = append(handles, h)
		}
		timeout := time.Duration(-1)
		if mode == "timeout" {
			timeout, handles = 50*time.Millisecond, handles[1:]
		}
		if _, err := p.waitAny(timeout, handles...); err != nil {
			return "", err
		}
		return p.call("work", "1ms")
	}}
	inCluster(t, 1, 1, programs, func(t *testing.T, c *simCluster) {
		for _, mode := range []string{"winner", "timeout"} {
			c.awaitValue(c.trigger("first", mode), 10*time.Second, `"1ms"`)
		}
	})
}

// A repeated assignment of an execution that the agent has already received does not start it
// again, no matter when the assignment arrives.
func TestSimKnownExecutionsAreNotStartedAgain(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		id := c.trigger("work", "1s")
		c.eventually("the execution runs", time.Second, func() bool { return len(c.effects.forExecution(id.String())) == 1 })
		l, n := c.waitLeader(), c.node(c.effects.forExecution(id.String())[0].node)
		resend := func() {
			view := l.store.View()
			l.coord.Leader().Agents.Conn(n.agent.Session()).Send(leader.AssignFrame(view, view.Execution(id)))
			time.Sleep(100 * time.Millisecond)
		}
		resend()
		c.awaitValue(id, 5*time.Second, `"1s"`)
		time.Sleep(100 * time.Millisecond)
		resend()
		if got := len(c.effects.forExecution(id.String())); got != 1 {
			t.Errorf("got %d processes, want 1", got)
		}
	})
}

// A cancellation that could not be delivered to an agent reaches it when it reconnects.
func TestSimCancelReachesReconnectedAgents(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		root, child := c.startCrossNodeRun("1m")
		n, l := c.node(child.node), c.waitLeader()
		links := [][2]string{{l.name, n.name}, {n.name, l.name}}
		c.simNet.change(func() { c.simNet.cuts[links[0]], c.simNet.cuts[links[1]] = true, true })
		c.cutStreams(n)
		w := l.store.View().WorkspaceByName("p", "w").ID
		if _, err := l.coord.Decide(t.Context(), &runs.Cancel{Workspace: w, Execution: root.String()}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		c.simNet.change(func() { clear(c.simNet.cuts) })
		c.eventually("the process is dead", 2*time.Second, func() bool { return c.effects.forExecution(child.execution)[0].killed })
	})
}

// A stream hangs without being closed. The agent opens another one before its lease expires.
func TestSimHungStreamIsReplaced(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		root, child := c.startCrossNodeRun("30s")
		n := c.node(child.node)
		c.mu.Lock()
		for p := range c.pipes {
			if p.ends[0].node == n {
				c.simNet.change(func() { p.hung = true })
			}
		}
		c.mu.Unlock()
		c.awaitValue(root, time.Minute, `"30s"`)
	})
}

// A leader whose proposals or confirmations fail temporarily, without its term ending, remains the
// leader.
func TestSimLeaderSurvivesTransientErrors(t *testing.T) {
	inCluster(t, 1, 2, simPrograms, func(t *testing.T, c *simCluster) {
		n := c.nodes[0]
		for _, fault := range []string{"propose", "confirm"} {
			n.sim.setFailing(fault, true)
			triggered := make(chan struct{})
			go func() { c.trigger("flow", "1ms"); close(triggered) }()
			time.Sleep(time.Second)
			// A request that changes nothing must be confirmed too.
			go func() { _, _ = n.coord.Decide(t.Context(), &sessions.LoseSession{Session: "none"}) }()
			time.Sleep(time.Second)
			n.sim.setFailing(fault, false)
			select {
			case <-triggered:
			case <-time.After(10 * time.Second):
				t.Fatal("the run was not triggered")
			}
		}
		// A new leader starts with a barrier, and must retry if that fails.
		n.sim.setFailing("barrier", true)
		n.coord.Stop()
		n.coord.Start()
		n.sim.events <- true
		time.Sleep(2 * time.Second)
		n.sim.setFailing("barrier", false)
		c.awaitValue(c.trigger("flow", "1ms"), 5*time.Second, `"1ms"`)
	})
}

// A step is rerun while its agent is unreachable. The new attempt waits until the old one is known
// to be dead.
func TestSimAttemptsDoNotOverlap(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		id := c.trigger("work", "1m")
		c.eventually("the execution runs", time.Second, func() bool { return len(c.effects.forExecution(id.String())) == 1 })
		l := c.waitLeader()
		link := [2]string{l.name, c.effects.forExecution(id.String())[0].node}
		c.simNet.change(func() { c.simNet.cuts[link] = true })
		w := l.store.View().WorkspaceByName("p", "w").ID
		rerun := &runs.RerunStep{RequestID: ulid.Make().String(), Workspace: w, Step: id.StepID().String()}
		if reply, err := l.coord.Decide(t.Context(), rerun); err != nil || reply.Err != nil {
			t.Fatal(err, reply.Err)
		}
		time.Sleep(time.Second)
		c.simNet.change(func() { clear(c.simNet.cuts) })
		id.Attempt = 2
		c.eventually("the second attempt runs", 5*time.Second, func() bool { return len(c.effects.forExecution(id.String())) == 1 })
		id.Attempt = 1
		first := c.effects.forExecution(id.String())[0]
		id.Attempt = 2
		if second := c.effects.forExecution(id.String())[0]; first.end == 0 || second.start < first.end {
			t.Errorf("the first attempt ran until %v, but the second started at %v", first.end, second.start)
		}
	})
}
