package leader

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// sendEvents sends the events of a committed entry to the agents. It never blocks: connections have
// queues, and are closed when those are full.
func (a *agents) sendEvents(events []core.Event) {
	if len(events) == 0 {
		return
	}
	view := a.l.Store.View()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, e := range events {
		switch e.Kind {
		case core.EventAssigned:
			a.handleAssignedLocked(view, e)
		case core.EventPrefetched:
			a.handlePrefetchedLocked(view, e)
		case core.EventUnassigned:
			delete(a.returning, e.Execution)
			if k := a.conns[e.Session]; k != nil {
				delete(k.unconfirmed, e.Execution)
			}
		case core.EventFinished:
			a.handleFinishedLocked(view, e.Execution)
		case core.EventAbort:
			if k := a.conns[e.Session]; k != nil {
				k.conn.Send(abortFrame(view, e.Execution.String()))
			}
		case core.EventInterrupted:
			if k := a.conns[e.Session]; k != nil {
				k.sendInterruption(view.Execution(e.Execution))
			}
		case core.EventSessionLost:
			if k := a.conns[e.Session]; k != nil {
				k.conn.Send(&wire.Frame{Fenced: &wire.Fenced{Reason: "the leader declared the session lost"}})
				a.dropLocked(k)
			}
			delete(a.renewals, e.Session)
			a.removeReadersLocked(view, e.Session)
		case core.EventResponded:
			if in := view.Input(e.Input); in != nil && in.Response != nil {
				a.resolveLocked(&wire.Outcome{Execution: e.Input.String(), Response: in.Response, At: calls.ArrivedAt(in)})
			}
		case core.EventLocked:
			a.resolveLocked(lockOutcome(e.Lock))
		case core.EventStreamDemand:
			a.notifyWritersLocked(view, e.Stream)
		}
	}
}

// handleAssignedLocked sends an execution to its agent. It returns nil if it has not.
func (a *agents) handleAssignedLocked(view *state.View, e core.Event) *heldExecution {
	k, execution := a.conns[e.Session], view.Execution(e.Execution)
	if execution == nil || execution.Result != nil || a.returning[e.Execution] {
		return nil
	}
	if k == nil {
		if !a.resent[e.Execution] && isWorthReturning(view, execution) {
			a.returning[e.Execution] = true
		}
		return nil // any other is reconciled when the agent reconnects
	}
	delete(k.unconfirmed, e.Execution)
	name := e.Execution.String()
	sharing := k.shared.SharingOf(view, execution)
	k.hold(name, execution.Tier == state.TierRoot, sharing, a.l.Clock())
	if a.needsPingLocked(view, k, execution) {
		a.sendAfterPingLocked(k, e.Execution)
	} else {
		a.sendAssignLocked(view, k, execution)
	}
	if sharing.Calls == 0 && query.MayPrefetch(view, execution) {
		k.held[name].class = execution.Class().Untagged()
	}
	return k.held[name]
}

// sendAssignLocked sends an execution that the connection holds.
func (a *agents) sendAssignLocked(view *state.View, k *agentConn, e *state.Execution) {
	name := e.ID().String()
	k.conn.Send(a.assign(view, e, k.shared.SharingOf(view, e)))
	a.l.Trace.Record(name, "assign_sent")
}

// sendInterruption notifies the agent if an execution, which may be nil, has to clean up.
func (k *agentConn) sendInterruption(e *state.Execution) {
	if e != nil && e.CleaningUp() {
		k.conn.Send(&wire.Frame{Interrupt: &wire.Interrupt{Execution: e.ID().String(), Interruption: *e.Interruption}})
	}
}

// assign returns the frame that assigns an execution to its agent, including the secrets that it
// requests.
func (a *agents) assign(view *state.View, e *state.Execution, sharing query.Sharing) *wire.Frame {
	f := AssignFrame(view, e)
	f.Assign.Secrets, f.Assign.SharedCalls = a.l.secretsFor(view, e), sharing.Calls
	f.Assign.Cache = a.l.cacheDetails(view, e)
	return f
}

func AssignFrame(view *state.View, e *state.Execution) *wire.Frame {
	a := &wire.Assign{Execution: e.ID().String(), Workspace: e.Workspace, Code: e.Code, FilesDiffer: e.FilesDiffer, Module: e.Module, Target: e.Target, Root: e.Tier == state.TierRoot,
		CleanupMS: e.CleanupTimeout}
	if s := view.Step(e.ID().StepID()); s != nil {
		a.Arguments, a.TimeoutMS, a.StepDurable, a.Items, a.Streams = s.Arguments, s.Timeout, s.Durable, s.Items, s.Streams
		a.Edited, a.Recurrent, a.Sent = s.Edited, s.Recurrent, s.Sent
		a.Signature, a.Pausable = string(s.Signature), s.Lease == 0
		a.Once = s.Once
		addTraceDetails(&a.Details, view, s, e)
		a.Key, a.KeysByIndex = query.IdempotencyKey(view, e), s.Items > 0 && query.CalledByClient(view, s)
		a.ItemProgress, a.Layouts = string(query.ItemProgressOf(view, s, e)), query.WritesLayouts(view, s, e)
	}
	if a.StepDurable && e.Step == 1 {
		a.CanRelease = true
		a.TimeoutLeftMS = query.TimeoutLeft(e)
		a.Releases = query.CountReleases(view, e)
	}
	if e.Resumption != nil {
		a.ReleasedAt, a.ResumedAt = e.CreatedAt, e.AssignedAt
	}
	a.Follows, a.Revoked = query.Redelivery(view, e)
	a.StartsUnmarked = query.StartsUnmarked(e)
	a.Checkpoints, a.History = query.Checkpoints(view, e), calls.HistoryOf(view, e)
	if w := view.Workspace(e.Workspace); w != nil {
		a.WorkspaceName = w.Name
	}
	env, retained := view.Env(e.Workspace, e.EnvRevision)
	a.Env, a.EnvExpired = env, !retained
	if h := view.Hold(e); h != nil {
		a.GPUs = h.GPUs
	}
	if run := view.Run(e.Run); run != nil {
		a.SafeDefaults = run.SafeDefaults
		if !run.SafeDefaults {
			w := view.Workflow(run.Workspace, run.Module, run.Target)
			a.HadEdition = w != nil && (w.HadEdition || w.HasEdition()) // it may not be registered again yet
		}
		a.EventTypes = true
		a.ReportsTimeRead = schedules.AwaitsTimeRead(view, run)
		a.RunDurable, a.ScheduledAt, a.Zone, a.Memo = run.Durable, run.ScheduledAt, run.Zone, run.Memo && !run.Durable
		a.Inline = run.Durable
		a.StartsUnchecked = a.Inline && query.StartsUnchecked(view, e)
	}
	return &wire.Frame{Assign: a}
}

// handleFinishedLocked sends an execution's outcome to the agents that are waiting for it, or for
// an earlier attempt that resolves to it. It also sends the outcome to the agent that runs the
// parent, so that most later waits are resolved locally on that node. A failure that is followed by
// another attempt is not sent.
func (a *agents) handleFinishedLocked(view *state.View, id state.ExecutionID) {
	last := query.Last(view, id)
	if last == nil || last.Result == nil {
		return
	}
	hasReturnedInline := last.InlineIn != 0 && last.Attempt == 1 && last.Result.Type == state.ResultValue
	if hasReturnedInline && len(a.waiters[last.ID().String()]) == 0 {
		return // the caller has reported the value itself
	}
	stop := query.CallerStop(view, last)
	for e := range query.Chain(view, id) {
		name := e.ID().String()
		outcome := &wire.Outcome{Execution: name, Result: last.Result, At: last.CompletedAt, Stop: stop}
		notified := a.resolveLocked(outcome)
		if e.Attempt > 1 {
			continue // the parent has a handle to the first attempt, and requests the outcome of any other attempt itself
		}
		if session := parentSession(view, e.ID()); session != "" && !notified[session] {
			if k := a.conns[session]; k != nil {
				k.conn.Send(&wire.Frame{Outcome: outcome})
			}
		}
		a.l.Trace.Record(name, "outcome_sent")
	}
}

// resolveLocked ends the waits for an execution or input, and returns the sessions that it
// notified.
func (a *agents) resolveLocked(o *wire.Outcome) (notified map[string]bool) {
	notified = map[string]bool{}
	frame, name := &wire.Frame{Outcome: o}, o.Execution
	for w := range a.waiters[name] {
		k := a.conns[w.session]
		if k == nil {
			continue
		}
		a.resumeLocked(k, w)
		if !notified[w.session] {
			notified[w.session] = true
			k.conn.Send(frame)
		}
	}
	delete(a.waiters, name)
	return notified
}

// parentSession returns the session that runs the execution's caller, or "" if the caller is not
// running.
func parentSession(view *state.View, id state.ExecutionID) string {
	s := view.Step(id.StepID())
	if s == nil {
		return ""
	}
	parent, ok := state.ParseExecutionID(s.Parent)
	if !ok {
		return ""
	}
	if e := view.Execution(parent); e != nil && e.Result == nil {
		return e.Session
	}
	return ""
}

// lockOutcome returns the outcome that ends the wait for a state variable's lock.
func lockOutcome(handle string) *wire.Outcome {
	return &wire.Outcome{Execution: handle, Result: &state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("null")}}}
}
