package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/oklog/ulid/v2"
)

// leader returns the live node that is running the leader and is confirmed by a majority, or nil if
// there is currently none.
func (c *simCluster) leader() *simNode {
	for _, n := range c.live() {
		if n.coord.Leader() == nil || c.isFrozen(n) {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		_, err := n.coord.ReadIndex(ctx)
		cancel()
		if err == nil {
			return n
		}
	}
	return nil
}

func (c *simCluster) isFrozen(n *simNode) bool {
	c.simNet.mu.Lock()
	defer c.simNet.mu.Unlock()
	return c.simNet.frozen[n.name]
}

// waitLeader waits for a leader and returns it.
func (c *simCluster) waitLeader() *simNode {
	c.t.Helper()
	var l *simNode
	c.eventually("a leader", 30*time.Second, func() bool { l = c.leader(); return l != nil })
	return l
}

// eventually polls in virtual time.
func (c *simCluster) eventually(description string, timeout time.Duration, cond func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(timeout); !cond(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.dump()
			c.t.Fatalf("timed out after %v waiting for: %s", timeout, description)
		}
	}
}

// trigger starts a run as a client does: it resends the same request to the leader until it gets a
// reply.
func (c *simCluster) trigger(target, arg string) state.ExecutionID {
	c.t.Helper()
	data, _ := json.Marshal(arg)
	r := &core.SubmitRun{RequestID: ulid.Make().String(), Module: "m", Target: target, Arguments: []state.Value{{Data: data}}}
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		l := c.leader()
		if l == nil {
			continue
		}
		if r.Workspace == "" {
			w := l.store.View().WorkspaceByName("p", "w")
			if w == nil {
				continue
			}
			r.Workspace = w.ID
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		reply, err := l.coord.Decide(ctx, r)
		cancel()
		if err != nil {
			continue
		}
		if reply.Err != nil {
			c.t.Fatal(reply.Err)
		}
		id, _ := state.ParseExecutionID(reply.Response.IDs().ExecutionID)
		return id
	}
	c.t.Fatal("a run could not be triggered within a minute")
	return state.ExecutionID{}
}

// await waits for an execution's result.
func (c *simCluster) await(id state.ExecutionID, timeout time.Duration) *state.Result {
	c.t.Helper()
	var result *state.Result
	c.eventually(fmt.Sprintf("execution %s has a result", id), timeout, func() bool {
		hasResult := func(n *simNode) bool { return query.Outcome(n.store.View(), id) != nil }
		if !slices.ContainsFunc(c.live(), hasResult) {
			return false // finding the leader costs a round trip to a quorum, in each of thousands of polls
		}
		if l := c.leader(); l != nil {
			result = query.Outcome(l.store.View(), id)
		}
		return result != nil
	})
	return result
}

// awaitValue waits for an execution's result, which must be the value want.
func (c *simCluster) awaitValue(id state.ExecutionID, timeout time.Duration, want string) {
	c.t.Helper()
	r := c.await(id, timeout)
	if r.Type != state.ResultValue || string(r.Value.Data) != want {
		c.dump()
		c.t.Fatalf("execution %s ended with %v %+v %+v %s, want %s", id, r.Type, r.Error, r.Value, r.Reason, want)
	}
}

// dump logs the outstanding work.
func (c *simCluster) dump() {
	for _, n := range c.live() {
		_, term, self := n.host.Leader()
		c.t.Logf("%s index %d term %d raft-leader %v leading %v frozen %v", n.name, n.store.Index(), term, self, n.coord.Leader() != nil, c.isFrozen(n))
		if l := n.coord.Leader(); l != nil {
			for id, s := range l.Agents.Soft().Sessions {
				c.t.Logf("   session %s running %d roots %d", id, s.Running, s.Roots)
			}
			open := 0
			for e := range n.store.View().Unfinished(n.store.View().WorkspaceByName("p", "w").ID) {
				if open++; open < 30 {
					c.t.Logf("   open %s session %q due %v", e.ID(), e.Session, e.Due)
				}
			}
		}
	}
}
