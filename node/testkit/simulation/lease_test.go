package simulation

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// The lease timings that the tests use.
const (
	simAbandonAfter = query.ShortLease * time.Millisecond
	simFenceAfter   = simAbandonAfter / 10 * 7
)

// startCrossNodeRun starts a run whose parent and child run on different nodes, neither of which is
// the leader.
func (c *simCluster) startCrossNodeRun(childDuration string) (root state.ExecutionID, child effect) {
	c.t.Helper()
	l := c.waitLeader()
	others := slices.DeleteFunc(c.all(), func(n *simNode) bool { return n == l })
	root = c.trigger("flow@"+others[0].name, others[1].name+" "+childDuration)
	c.eventually("the child runs", 5*time.Second, func() bool { return len(c.effects.forExecution(root.Run+":2:1")) == 1 })
	return root, c.effects.forExecution(root.Run + ":2:1")[0]
}

func (c *simCluster) node(name string) *simNode {
	for _, n := range c.all() {
		if n.name == name {
			return n
		}
	}
	c.t.Fatalf("node %s not found", name)
	return nil
}

// completedAt returns when an execution got its result, as time since boot.
func (c *simCluster) completedAt(id string) time.Duration {
	parsed, _ := state.ParseExecutionID(id)
	return time.UnixMilli(c.waitLeader().store.View().Execution(parsed).CompletedAt).Sub(c.startedAt)
}

// A node dies permanently. Its executions are abandoned within five seconds after its lease
// expires, and not before.
func TestSimNodeDies(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		root, child := c.startCrossNodeRun("1m")
		diedAt := c.clock()
		c.node(child.node).kill()
		r := c.await(root, simAbandonAfter+5*time.Second)
		if r.Type != state.ResultError || !strings.Contains(r.Error.Message, "abandoned") {
			t.Errorf("the parent ended with %v %+v", r.Type, r.Error)
		}
		if elapsed := c.completedAt(child.execution) - diedAt; elapsed < simAbandonAfter-2*agent.RenewInterval || elapsed > simAbandonAfter+5*time.Second {
			t.Errorf("abandoned %v after the node died", elapsed)
		}
	})
}

// A run without retries would be abandoned on a node that never answers again.
func TestSimSilentNodeGetsNoWork(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		l := c.waitLeader()
		follower := slices.DeleteFunc(c.all(), func(n *simNode) bool { return n == l })[0]
		c.awaitValue(c.trigger("flow@"+follower.name, l.name+" 1ms"), 5*time.Second, `"1ms"`)
		follower.freeze()
		time.Sleep(2 * agent.RenewInterval)
		root := c.trigger("flow@"+follower.name, l.name+" 1ms")
		time.Sleep(agent.RenewInterval)
		if e := l.store.View().Execution(root); e.Session != "" {
			t.Errorf("the run was assigned to %s", e.Session)
		}
		follower.thaw()
		c.awaitValue(root, 5*time.Second, `"1ms"`)
	})
}

// A node dies while running a retryable execution. Another node retries it, and the caller sees
// only the value.
func TestSimRetryOnAnotherNode(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		l := c.waitLeader()
		var root state.ExecutionID
		var first effect
		for first.node == "" || first.node == l.name {
			root = c.trigger("retrying@"+l.name, "3s")
			c.eventually("the child runs", 5*time.Second, func() bool { return len(c.effects.forExecution(root.Run+":2:1")) == 1 })
			first = c.effects.forExecution(root.Run + ":2:1")[0]
		}
		c.node(first.node).kill()
		c.awaitValue(root, simAbandonAfter+10*time.Second, `"3s"`)
		retry := c.effects.forExecution(root.Run + ":2:2")
		if first = c.effects.forExecution(first.execution)[0]; len(retry) != 1 || retry[0].node == first.node || retry[0].start < first.end {
			t.Errorf("first %+v, then %+v", first, retry)
		}
	})
}

// An execution that waits for a failed attempt gets the outcome of the next attempt.
func TestSimRetrySeenByOthers(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		c.awaitValue(c.trigger("pair", "500ms"), 5*time.Second, `"500ms"`)
	})
}

// Of three calls within the delay, only the last runs, and all callers get its value.
func TestSimDefer(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		var roots []state.ExecutionID
		for range 3 {
			roots = append(roots, c.trigger("deferred", "10ms"))
			time.Sleep(100 * time.Millisecond)
		}
		ran := 0
		for _, root := range roots {
			c.awaitValue(root, 5*time.Second, `"10ms"`)
			ran += len(c.effects.forExecution(root.Run + ":2:1"))
		}
		if last := c.effects.forExecution(roots[2].Run + ":2:1"); ran != 1 || len(last) != 1 {
			t.Errorf("%d calls ran, and the last call ran %d times", ran, len(last))
		}
	})
}

// A node freezes. Its supervisor kills its executions in time, its late messages change nothing,
// and it recovers.
func TestSimFrozenAgent(t *testing.T) {
	for name, duration := range map[string]string{"the process outlives the lease": "1m", "the result is pending": "3s"} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
				root, child := c.startCrossNodeRun(duration)
				n := c.node(child.node)
				frozenAt := c.clock()
				n.freeze()
				r := c.await(root, simAbandonAfter+5*time.Second)
				if r.Type != state.ResultError || !strings.Contains(r.Error.Message, "abandoned") {
					t.Errorf("the parent ended with %v %+v", r.Type, r.Error)
				}
				end, abandonedAt := c.effects.forExecution(child.execution)[0].end, c.completedAt(child.execution)
				if end == 0 || end > frozenAt+simFenceAfter || end >= abandonedAt {
					t.Errorf("frozen at %v: the process ended at %v, and the execution was abandoned at %v", frozenAt, end, abandonedAt)
				}
				time.Sleep(5 * time.Second)
				n.thaw()
				c.waitServing(n)
				id, _ := state.ParseExecutionID(child.execution)
				if got := c.await(id, time.Second); got.Type != state.ResultAbandoned {
					t.Errorf("a late result was accepted: %v", got.Type)
				}
			})
		})
	}
}

// waitServing waits until a node runs executions again.
func (c *simCluster) waitServing(n *simNode) {
	c.t.Helper()
	c.eventually(n.name+" runs executions again", 30*time.Second, func() bool {
		id := c.trigger("work", "50ms")
		c.awaitValue(id, 20*time.Second, `"50ms"`)
		return c.effects.forExecution(id.String())[0].node == n.name
	})
}

// A pause that is shorter than the lease does not affect executions.
func TestSimShortFreeze(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		for _, n := range c.all() {
			root := c.trigger("fanout", "6 10s")
			time.Sleep(time.Second)
			n.freeze()
			time.Sleep(5 * time.Second)
			n.thaw()
			c.awaitValue(root, time.Minute, `"6"`)
		}
	})
}

// The leader freezes for a long time. Agents on other nodes move to the next leader, and none of
// their processes is affected.
func TestSimFrozenLeaderDoesNotAffectOtherNodes(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		var ids []state.ExecutionID
		for range 6 {
			ids = append(ids, c.trigger("work", "30s"))
		}
		time.Sleep(time.Second)
		l := c.waitLeader()
		l.freeze()
		time.Sleep(12 * time.Second)
		l.thaw()
		for _, id := range ids {
			if e := c.effects.forExecution(id.String())[0]; e.node != l.name {
				c.awaitValue(id, 40*time.Second, `"30s"`)
			}
		}
		c.waitServing(l)
	})
}

// A leader that is silently partitioned does not affect the processes on other nodes.
func TestSimIsolatedLeaderDoesNotAffectOtherNodes(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		var ids []state.ExecutionID
		for range 6 {
			ids = append(ids, c.trigger("work", "30s"))
		}
		time.Sleep(time.Second)
		l := c.waitLeader()
		c.isolate(l, true)
		time.Sleep(20 * time.Second)
		c.isolate(l, false)
		for _, id := range ids {
			e := c.effects.forExecution(id.String())[0]
			if r := c.await(id, 40*time.Second); e.node != l.name && r.Type != state.ResultValue {
				t.Errorf("%s on %s: %v", id, e.node, r.Type)
			} else if e.node == l.name && (r.Type != state.ResultAbandoned || e.end > c.completedAt(id.String())) {
				t.Errorf("%s on the partitioned node ended at %v and got result %v at %v", id, e.end, r.Type, c.completedAt(id.String()))
			}
		}
		c.waitServing(l)
	})
}

// A leader that has not yet detected that it was deposed acknowledges no lease renewal.
func TestSimDeposedLeaderExtendsNoLease(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		l := c.waitLeader()
		var others []*simNode
		for _, n := range c.all() {
			if n != l {
				others = append(others, n)
			}
		}
		for _, a := range others {
			for _, b := range others { // the agents reach no other leader
				c.simNet.change(func() { c.simNet.cuts[[2]string{a.name, b.name}] = true })
			}
		}
		c.stickyLeader.Store(true)
		l.freeze()
		time.Sleep(2500 * time.Millisecond)
		if next := c.leader(); next == nil || next == l {
			t.Fatal("no other node became leader")
		}
		fenceTimes := map[*simNode]time.Duration{}
		for _, n := range others {
			fenceTimes[n] = n.fenceAt()
		}
		l.thaw()
		time.Sleep(staleFor / 2)
		for _, n := range others {
			if expiry := n.fenceAt(); expiry != fenceTimes[n] {
				t.Errorf("the lease of %s moved from %v to %v", n.name, fenceTimes[n], expiry)
			}
		}
	})
}

func (n *simNode) fenceAt() time.Duration {
	return n.agent.Snapshot().LeaseExpiry
}

// The lease is renewed just as it expires. Processes can run again, whether or not the supervisor
// has already fenced the node.
func TestSimLeaseRenewedAsItExpires(t *testing.T) {
	inCluster(t, 1, 2, simPrograms, func(t *testing.T, c *simCluster) {
		n := c.nodes[0]
		self := [2]string{n.name, n.name}
		for offset := -40 * time.Millisecond; offset <= 80*time.Millisecond; offset += 10 * time.Millisecond {
			id := c.trigger("work", "20s")
			time.Sleep(time.Second)
			c.simNet.change(func() { c.simNet.cuts[self] = true })
			time.Sleep(n.fenceAt() - c.clock() + offset)
			c.simNet.change(func() { clear(c.simNet.cuts) })
			c.awaitValue(c.trigger("flow", "1ms"), 5*time.Second, `"1ms"`)
			if r := c.await(id, 30*time.Second); r.Type != state.ResultValue && r.Type != state.ResultAbandoned {
				t.Errorf("offset %v: %v %+v", offset, r.Type, r.Error)
			}
		}
	})
}

// The supervisor may fence the node without the agent noticing, if a renewal arrives just too late.
// The next execution revives it.
func TestSimLeaseRenewedAfterFencing(t *testing.T) {
	inCluster(t, 1, 2, simPrograms, func(t *testing.T, c *simCluster) {
		c.awaitValue(c.trigger("flow", "1ms"), 5*time.Second, `"1ms"`)
		runner := c.nodes[0].runner
		runner.mu.Lock()
		runner.fenced = true
		runner.mu.Unlock()
		c.awaitValue(c.trigger("flow", "2ms"), 5*time.Second, `"2ms"`)
	})
}

// The lease counts from when the acknowledged renewal was sent, however late the reply is read.
func TestSimLeaseCountsFromSendTime(t *testing.T) {
	for _, offset := range []time.Duration{0, 300 * time.Millisecond, 600 * time.Millisecond} {
		t.Run(offset.String(), func(t *testing.T) {
			inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
				_, child := c.startCrossNodeRun("1m")
				n := c.node(child.node)
				c.simNet.change(func() { c.simNet.latency = 300 * time.Millisecond })
				time.Sleep(2*time.Second + offset)
				n.freeze()
				time.Sleep(6 * time.Second)
				c.isolate(n, true)
				n.thaw()
				c.isolateRaft(n, true)
				id, _ := state.ParseExecutionID(child.execution)
				c.await(id, simAbandonAfter)
				if end, abandonedAt := c.effects.forExecution(child.execution)[0].end, c.completedAt(child.execution); end == 0 || end > abandonedAt {
					t.Errorf("the process ended at %v, and the execution was abandoned at %v", end, abandonedAt)
				}
				c.isolate(n, false)
			})
		})
	}
}

// An agent whose supervisor does nothing fences itself.
func TestSimAgentFencesWithoutSupervisor(t *testing.T) {
	inCluster(t, 3, 2, simPrograms, func(t *testing.T, c *simCluster) {
		_, child := c.startCrossNodeRun("1m")
		n := c.node(child.node)
		n.runner.disarm()
		c.isolate(n, true)
		id, _ := state.ParseExecutionID(child.execution)
		c.await(id, simAbandonAfter+5*time.Second)
		if end, abandonedAt := c.effects.forExecution(child.execution)[0].end, c.completedAt(child.execution); end == 0 || end > abandonedAt {
			t.Errorf("the process ended at %v, and the execution was abandoned at %v", end, abandonedAt)
		}
		c.isolate(n, false)
	})
}
