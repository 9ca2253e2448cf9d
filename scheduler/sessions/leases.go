package sessions

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// ExtendLease grants a running execution the lease that it is entitled to and returns it in the
// response. The agent may rely on the lease only after receiving the response, because the leader
// must never wait for less time than the agent.
type ExtendLease struct {
	Session, Execution string
	// AtLeast is the worker's lease, in milliseconds, for a step that requests none.
	AtLeast int64 `codec:",omitempty"`
}

// LeaseResponse is the response to ExtendLease.
type LeaseResponse struct {
	// Lease is the lease of the execution, in milliseconds.
	Lease int64 `codec:"l,omitempty"`
}

func (r *ExtendLease) SessionField() *string { return &r.Session }

func (r *ExtendLease) Decide(d *core.Decision) (LeaseResponse, error) {
	old, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return LeaseResponse{}, err
	}
	e := *old
	s := d.Session(r.Session)
	e.Lease = entitledLease(d, old)
	if d.Step(e.ID().StepID()).Lease == 0 {
		e.Lease = max(e.Lease, min(r.AtLeast, query.MaxLease))
	}
	if s.Deadline != 0 {
		e.Lease = min(e.Lease, (s.Deadline-d.Now)*3/2) // the agent uses only 7/10 of a lease
	}
	if e.Lease > max(old.Lease, s.Lease) {
		d.Put(&e)
		return LeaseResponse{Lease: e.Lease}, nil
	}
	return LeaseResponse{Lease: old.Lease}, nil
}

// entitledLease returns the lease that an execution should have: the lease that its task requests,
// or else a short lease if losing the execution would lead to another attempt, so that the next
// attempt starts soon.
func entitledLease(d *core.Decision, e *state.Execution) int64 {
	if requested := d.Step(e.ID().StepID()).Lease; requested > 0 {
		return requested
	}
	if query.WillRestart(&d.View, e) {
		return 0
	}
	return d.Setting(state.SettingLease, query.LongLease)
}

// EndLease reports that no process of an execution is alive: its agent has observed the process
// exit, or its lease has expired. If the execution has no result, it is abandoned with Reason.
type EndLease struct {
	Session, Execution string
	Reason             string
	// Used is the execution's total resource usage, if that was not sent with its result.
	Used *state.Usage `codec:",omitempty"`
}

func (r *EndLease) SessionField() *string { return &r.Session }

func (r *EndLease) Decide(d *core.Decision) (core.NoResponse, error) {
	id, _ := state.ParseExecutionID(r.Execution)
	old := d.Execution(id)
	if old == nil || old.Session != r.Session {
		return core.NoResponse{}, nil
	}
	switch e := d.WithUsage(old, r.Used); {
	case e.Lease != state.LeaseEnded && (e.Result == nil || e.Lease != 0):
		d.EndLease(e, r.Reason)
	case e != old:
		d.Put(e)
	}
	return core.NoResponse{}, nil
}

// RecordContact records when a session went out of contact, or that it is back in contact.
type RecordContact struct {
	Session string
	// Silent is the time since the last message from the session, in milliseconds, or 0 if it is in
	// contact.
	Silent int64
}

func (r *RecordContact) SessionField() *string { return &r.Session }

func (r *RecordContact) Decide(d *core.Decision) (core.NoResponse, error) {
	old := d.Session(r.Session)
	if old == nil || old.State == state.SessionLost || (old.UnresponsiveSince != 0) == (r.Silent > 0) {
		return core.NoResponse{}, nil
	}
	s := *old
	s.UnresponsiveSince = 0
	if r.Silent > 0 {
		s.UnresponsiveSince = d.Now - r.Silent
	}
	d.Put(&s)
	return core.NoResponse{}, nil
}

// LoseNode is an operator's declaration that a machine is down. The leases of all its executions
// end immediately.
type LoseNode struct {
	// Node is the node's name or ID.
	Node string
}

func (r *LoseNode) Decide(d *core.Decision) (core.NoResponse, error) {
	var unreachable []*state.Session
	inContact := map[string]bool{} // by ID, because a restarted worker has a new one, but the same name
	for s := range d.Sessions() {
		switch {
		case s.Node != r.Node && s.NodeName != r.Node || s.State == state.SessionLost:
		case s.UnresponsiveSince == 0:
			inContact[s.Node] = true
		default:
			unreachable = append(unreachable, s)
		}
	}
	unreachable = slices.DeleteFunc(unreachable, func(s *state.Session) bool { return inContact[s.Node] })
	if len(unreachable) == 0 && len(inContact) > 0 {
		e := core.Refuse(core.CodeInContact, "node %s is in contact, or was a moment ago, so its executions may still be running", r.Node)
		e.Hint = "stop it, or try again after ten seconds without contact"
		return core.NoResponse{}, e
	}
	if len(unreachable) == 0 {
		return core.NoResponse{}, core.Refuse(core.CodeNotFound, "no work is waiting for a node or worker named %s",
			r.Node)
	}
	for _, s := range unreachable {
		d.LoseSession(s, "node "+s.NodeName+" was declared lost")
	}
	return core.NoResponse{}, nil
}
