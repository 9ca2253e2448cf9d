package simulation

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// simOffer lets a session run the sent code of the simulation.
var simOffer = state.SentCodeOffer("3.12")

// simSentCode holds the ID of the sent task and of the sent workflow. The task shares a limit with
// served tasks, whose lower bounds apply.
var simSentCode = map[state.TargetType]string{
	state.TypeWorkflow: simOffer.Code,
	state.TypeTask:     state.SentCodeID(state.SentRuntime(simOffer.Code), state.Declaration{Limits: []state.DeclaredLimit{simKey(1000)}}),
}

// simClient opens one connection and makes calls, some of them with sent code. It then closes the
// connection, or disappears.
type simClient struct {
	*sim
	rng            *rand.Rand
	workspace, run string
	lastCallNumber int64
	request        core.Request // in flight
	sentInTerm     int
	disconnected   bool
}

// declaredTargets returns the targets that the agent declares.
func (a *simAgent) declaredTargets() []state.DeclaredTarget {
	if a.hasClient() && (a.first || len(a.targets)%2 == 0) {
		return append(slices.Clone(a.targets), simOffer)
	}
	return a.targets
}

func (c *simClient) act() {
	if !c.hasClient() {
		return
	}
	if c.disconnected || c.faultsDisabled {
		// Advance log time exactly to the expiry, because a later time would count as an outage.
		if at := connections.NextConnectionExpiry(c.view()); at > c.now && len(c.inbox) == 0 && (c.faultsDisabled || c.rng.IntN(3) == 0) {
			c.now = at
		}
		return
	}
	if c.request == nil {
		c.request, c.sentInTerm = c.nextRequest(), 0
	}
	if c.request == nil || c.sentInTerm == c.term {
		return
	}
	c.sentInTerm = c.term
	request := c.request
	c.send(request, func(reply core.Reply) {
		_, closed := request.(*connections.CloseConnection)
		if c.request, c.disconnected = nil, closed || reply.Err != nil; c.run == "" {
			c.run = reply.Response.IDs().RunID
		}
	})
}

func (c *simClient) nextRequest() core.Request {
	switch n := c.rng.IntN(100); {
	case c.run == "":
		c.workspace = c.pickWorkspace("")
		return &connections.OpenConnection{RequestID: randomULID(c.now, c.rng), Workspace: c.workspace, Name: "notebook", Python: "3.12"}
	case n < 6:
		return &connections.CloseConnection{Workspace: c.workspace, Run: c.run}
	case n < 10:
		c.disconnected = true
	case n < 50:
		r := &connections.SubmitCalls{Workspace: c.workspace, Run: c.run}
		for n := c.rng.IntN(4); n > 0 && c.lastCallNumber < 6; n-- {
			r.Calls = append(r.Calls, c.nextCall())
		}
		return r
	}
	return nil
}

func (c *simClient) nextCall() calls.SubmitStep {
	c.lastCallNumber++
	t := simTargets[c.rng.IntN(len(simTargets))]
	r := calls.SubmitStep{Number: c.lastCallNumber, Module: t.Module, Target: t.Name, Type: t.Type, Once: c.rng.IntN(4) == 0}
	r.Durable = c.rng.IntN(2) == 0
	randomizeMemo(&r, 1, c.rng)
	if c.rng.IntN(3) > 0 {
		r.Module, r.Target = "__main__", string(r.Type)
		r.Sent = &state.SentCode{ID: simSentCode[r.Type], Digest: fmt.Sprint(c.rng.IntN(2))}
	}
	if c.rng.IntN(3) == 0 {
		r.Retries = c.randomRetries()
	}
	if c.rng.IntN(3) == 0 {
		r.Cache = randomCache(c.rng)
	}
	if c.rng.IntN(3) == 0 {
		r.Defer = randomParams(c.rng)
	}
	return r
}

func (o *oracle) openConnection(r *connections.OpenConnection, reply core.Reply, now int64) error {
	run := reply.Response.IDs().RunID
	existing := o.byULID[r.RequestID]
	switch {
	case reply.Err != nil && (expired(r.RequestID, now) || existing == "" && !o.live(r.Workspace)):
		return nil
	case reply.Err != nil:
		return errors.New("a valid connection was refused")
	case existing != "" && run != existing:
		return fmt.Errorf("the same request already created run %s", existing)
	case existing != "":
		return nil
	case !o.live(r.Workspace):
		return errors.New("an archived workspace accepted a connection")
	}
	root := &oracleExec{id: reply.Response.IDs().ExecutionID, workspace: r.Workspace, session: state.ClientSession,
		createdAt: now}
	root.setNeeds(nil, nil)
	o.execs[root.id], o.order = root, append(o.order, root.id)
	o.runs[run], o.runDurable[run], o.byULID[r.RequestID] = 1, true, run
	o.connections[run] = now + connections.ConnectionTimeout
	return nil
}

func (o *oracle) submitCalls(r *connections.SubmitCalls, reply core.Reply, now int64) error {
	root, code := o.execs[r.Run+":1:1"], ""
	if root.result != "" || !o.live(r.Workspace) {
		code = connections.CodeConnectionClosed // unless every call is a duplicate
	} else {
		o.connections[r.Run] = now + connections.ConnectionTimeout
	}
	if reply.Err != nil || len(r.Calls) == 0 {
		return expectRefusal(reply, code)
	}
	for i, call := range r.Calls {
		if call.Memo == nil {
			call.Memo = &calls.Memo{Off: true}
		}
		id := reply.To(r).Response.Executions.IDs[i]
		response := core.NewResponse(calls.StepResponse{RunID: r.Run, ExecutionID: id})
		if err := o.recordCall(root, code, &call, core.Reply{Response: response}, now); err != nil {
			return err
		}
	}
	return nil
}

func (o *oracle) closeConnection(run string) {
	root := o.execs[run+":1:1"]
	if delete(o.connections, run); root.result != "" {
		return
	}
	for _, call := range root.children {
		if _, result := o.outcome(call.id); result == "" && attempt(call.id) == 1 {
			o.cancel(root)
			return
		}
	}
	root.result = "value null"
}

// expireConnections closes the connections that were not renewed in time, and compares the others
// with the tables.
func (o *oracle) expireConnections(now int64, v *state.View) error {
	for _, run := range slices.Sorted(maps.Keys(o.connections)) {
		switch overdueBy := now - o.connections[run]; {
		case overdueBy > 2000:
			o.connections[run] = now + connections.ConnectionTimeout
		case overdueBy >= 0:
			o.closeConnection(run)
		}
	}
	actual := map[string]int64{}
	for c := range v.ConnectionsByExpiry() {
		actual[c.Run] = c.ExpiresAt
	}
	if !maps.Equal(actual, o.connections) {
		return fmt.Errorf("connections expire at %v, want %v", actual, o.connections)
	}
	return nil
}
