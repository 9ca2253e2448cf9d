package executions

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// MaxHandles is the maximum number of handles that a suspended execution may wait for.
const MaxHandles = 1000

// MaxRepeatedCalls is the number of consecutive attempts that may repeat a call and be suspended
// while waiting for it. The next attempt fails, because the cycle would continue forever.
const MaxRepeatedCalls = 20

// Suspend ends a running execution without an outcome. Its process is killed, and another attempt
// of its step is queued.
type Suspend struct {
	// Session is the fencing token of the agent that runs Execution.
	Session, Execution string
	// Delay is the delay of the next attempt, in milliseconds, or 0 for none.
	Delay int64
	// ExecuteAfter is the earliest start time of the next attempt, in epoch milliseconds, or 0 to
	// start immediately.
	ExecuteAfter int64
	// Handles, if not empty, delays the next attempt until one of them is final.
	Handles []state.Reference
	// Stream, if not empty, is awaited instead: the next attempt starts when Item is available or
	// the stream has ended.
	Stream string `codec:",omitempty"`
	Item   int64  `codec:",omitempty"`
	// Replays makes the next attempt replay this one, as it does after a wait for Handles or
	// Stream. It is set for sleep() and a drain, but not for suspend().
	Replays bool `codec:",omitempty"`
	// Release is nil unless the release-waiting setting has caused the suspension.
	Release *Release `codec:",omitempty"`
}

func (r *Suspend) SessionField() *string { return &r.Session }

func (r *Suspend) Decide(d *core.Decision) (core.NoResponse, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if e == nil {
		return core.NoResponse{}, err
	}
	if e.Result != nil && err != nil {
		return core.NoResponse{}, nil // a duplicate, or too late; the process ends either way
	}
	if err != nil {
		d.Finish(e, &state.Result{Type: state.ResultCancelled, Reason: "an ancestor was cancelled"})
		return core.NoResponse{}, nil
	}
	delay := max(r.Delay, 0, r.ExecuteAfter-d.Now)
	if delay > core.MaxBackoff {
		return core.NoResponse{}, core.Refuse(core.CodeBadRequest,
			"the suspension is %d ms: it must be at most 100 years", delay)
	}
	waits, err := awaitAny(d, e, r.Handles)
	if err != nil {
		return core.NoResponse{}, err
	}
	if target := loopingCall(d, e, waits); target != "" {
		return core.NoResponse{}, core.Refuse(core.CodeBadRequest,
			"%d attempts each called %s again and were suspended before it finished, so this would never end: "+
				"set memo=True on the task, so that each attempt reuses the previous attempt's call", MaxRepeatedCalls, target)
	}
	waits = append(waits, d.AwaitItem(e, r.Stream, r.Item)...)
	step := d.Step(e.ID().StepID())
	next := d.NewAttempt(step, e.Workspace, d.LatestAttempt(step.ID()).Attempt+1, e.Tier)
	next.Failures, next.RecurrenceStart = e.Failures, e.RecurrenceStart // it counts as neither failure nor success
	next.ExpectedMemory = query.InheritedEstimate(e, d.TargetHistory(e.Workspace, e.Module, e.Target))
	if d.Run(e.Run).Durable && (r.Replays || len(r.Handles) > 0 || r.Stream != "") {
		core.MarkReplay(e, next)
	}
	if step.Durable {
		next.DeferKey = "" // as in resume
		if !d.Progressed(e) {
			next.Losses = e.Losses
		}
	}
	if r.Release != nil {
		next.Resumption = resumption(d, e, r.Release)
	}
	if query.InheritCleanup(e, next); e.Interruption != nil {
		delay, waits = 0, nil
	}
	next.Wait = state.WaitNone // the first attempt already waited for the arguments
	for _, w := range waits {
		w.Execution, next.Wait = next.ID().String(), state.WaitAny
		d.Put(w)
	}
	if len(r.Handles) == 0 && r.Stream == "" && !r.Replays {
		d.CloseEventWaits(e, next)
	}
	transferStreams(d, e, next)
	if e.Result != nil { // keep the value that refers to the streams
		d.Emit(core.EventAbort, e.Session, e.ID())
		d.Enqueue(next, delay)
	} else {
		d.End(e, &state.Result{Type: state.ResultSuspended, Retry: next.Attempt}, next, delay)
	}
	d.PassLimits(e, next, r.Replays && delay == 0 && len(r.Handles) == 0 && r.Stream == "")
	return core.NoResponse{}, nil
}

// loopingCall returns the target of a call that e waits for if the previous attempts each made and
// waited for the same call, or "" if there is none.
func loopingCall(d *core.Decision, e *state.Execution, waits []*state.Wait) string {
	if e.Attempt <= MaxRepeatedCalls {
		return ""
	}
	for _, w := range waits {
		id, ok := state.ParseExecutionID(w.On)
		if !ok || w.Kind != state.KindExecution {
			continue
		}
		call := d.Step(id.StepID())
		if call == nil || call.Parent != e.ID().String() {
			continue
		}
		repeats := 0
		for earlier := range d.AttemptsBefore(e.ID()) {
			if repeats == MaxRepeatedCalls || !suspendedDuring(d, earlier, call) {
				break
			}
			repeats++
		}
		if repeats == MaxRepeatedCalls {
			return call.Module + "/" + call.Target
		}
	}
	return ""
}

// suspendedDuring reports whether an attempt was suspended while one of its own calls, equal to
// call, was still in progress.
func suspendedDuring(d *core.Decision, e *state.Execution, call *state.Step) bool {
	if e.Result == nil || e.Result.Type != state.ResultSuspended {
		return false
	}
	key := func(s *state.Step) string {
		return query.ArgumentsKey(s.Module+":"+s.Target, "", query.Params{All: true}, s.Arguments)
	}
	for s := range d.Children(e.ID()) {
		if last := d.LatestAttempt(s.ID()); (last.CompletedAt == 0 || last.CompletedAt > e.CompletedAt) && key(s) == key(call) {
			return true
		}
	}
	return false
}

// awaitAny returns the waits for an execution's handles, or none if one of them is already final.
// It records all handles as dependencies.
func awaitAny(d *core.Decision, e *state.Execution, handles []state.Reference) (waits []*state.Wait, err error) {
	if len(handles) > MaxHandles {
		return nil, core.Refuse(core.CodeBadRequest, "a suspending wait has %d handles: pass at most %d at a time", len(handles), MaxHandles)
	}
	anyFinal := false
	for _, h := range handles {
		if h.Kind == state.KindLock || h.Kind == state.KindOnceKey {
			anyFinal = anyFinal || h.Kind == state.KindLock && !query.LockPending(&d.View, h.ID)
			waits = append(waits, &state.Wait{Kind: h.Kind, On: h.ID})
			continue
		}
		exists := false
		switch h.Kind {
		case state.KindExecution:
			exists = query.Visible(&d.View, e.Workspace, h.ID) != nil
		case state.KindInput:
			exists = query.VisibleInput(&d.View, e.Workspace, h.ID) != nil
		default:
			return nil, core.Refuse(core.CodeBadRequest, "cannot wait for a handle of type %s", h.Kind)
		}
		if !exists {
			return nil, core.Refuse(core.CodeNotFound, "%s %s does not exist", h.Kind, h.ID)
		}
		if !d.HasDependency(e.ID().String(), h.ID) {
			d.Put(&state.Dependency{Execution: e.ID().String(), On: h.ID})
		}
		_, isFinal := core.FinalValue(&d.View, e.Workspace, h)
		anyFinal = anyFinal || isFinal
		waits = append(waits, &state.Wait{Kind: h.Kind, On: h.ID})
	}
	if anyFinal {
		return nil, nil
	}
	return waits, nil
}
