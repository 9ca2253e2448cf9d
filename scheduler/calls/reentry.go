package calls

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// reenter repeats a failed call of a durable run as another attempt of its step, if that step has
// made calls of its own. A new step, or a new run for a child workflow, would repeat the nested
// calls that succeeded. It returns nil if the call needs a new step.
func reenter(d *core.Decision, c *stepCall) (*state.Execution, error) {
	parent, r, number, requires := c.caller, c.SubmitStep, c.replaces, c.requires
	call := d.LatestAttempt(state.StepID{Run: parent.Run, Number: number})
	if call == nil || r.Replay.Call == "" || call.Workspace != parent.Workspace || d.IsBeingCancelled(call) {
		return nil, nil
	}
	step := *d.Step(call.ID().StepID())
	if outcome := query.Outcome(&d.View, call.ID()); outcome == nil || outcome.Type == state.ResultValue || step.Recurrent || step.Edited || step.Type != r.Type {
		return nil, nil
	}
	if reused := query.ReusedStep(&d.View, step.ID()); reused != nil && call.Node == "" {
		return reenterReused(d, c, call, reused)
	}
	inner := call // the attempt that ran the function
	if root := d.Spawned(call); root != nil {
		inner = d.LatestAttempt(root.ID().StepID())
	}
	latest := d.Spawned(inner) // non-nil if the called workflow has continued as new
	if latest != nil {
		inner = d.LatestAttempt(latest.ID().StepID())
	}
	if inner.Workspace != parent.Workspace || !d.Run(inner.Run).Durable || latest == nil && !query.HasCalled(&d.View, inner) {
		return nil, nil
	}
	first := restartOf(d, parent)
	keepFailures := keepsFailures(first, d.Run(parent.Run).Strict)
	if inner != call && !d.Run(parent.Run).Strict && !d.Run(inner.Run).Strict && inner.Result != nil && inner.Result.Type != state.ResultValue {
		if name, err := d.OutdatedVariable(inner); err != nil {
			d.Warn(parent, step.Target+" cannot resume, because state "+name+" has changed since it was read. "+
				"It therefore restarts from scratch, and its completed calls are rerun.")
			return nil, nil
		}
	}
	switch {
	case d.WasUndone(inner) && keepFailures:
		d.Warn(parent, step.Target+" has cleaned up after a cancellation or a timeout, and that outcome is kept. "+
			"'coflux runs rerun --keep-failures=false' restarts it from scratch.")
		return query.FirstAttempt(&d.View, call), nil
	case !d.WasUndone(inner) && !Compensated(&d.View, inner):
	case keepFailures:
		d.Warn(parent, step.Target+" made calls after the failure that ended it, and that failure is kept, so it will fail again. "+
			"'coflux runs rerun --keep-failures=false' restarts it from scratch.")
	default:
		c.undone = true
		d.Warn(parent, step.Target+" made calls after the failure that ended it, perhaps to undo its work. "+
			"It therefore restarts from scratch, and its completed calls are rerun.")
		return nil, nil
	}
	if err := core.SetOptions(&step, r.Options); err != nil {
		return nil, err
	}
	step.Requires, step.Streams, step.Unmatched = requires, r.Streams, unmatchedFor(d, c)
	if r.FormerModule != "" {
		step.Module = r.Module
	}
	d.SetSignature(&step, r.Signature) // the call has the same values, but its caller may give them other names
	d.Put(&step)
	next := newAttemptForCaller(d, parent, &step, call)
	if inner == call {
		inheritRerunOptions(next, first, keepFailures)
		d.Enqueue(next, step.Delay)
		return next, nil
	}
	if outcome := query.Outcome(&d.View, inner.ID()); outcome != nil && outcome.Type != state.ResultValue { // otherwise a user has already rerun it
		root := *d.Step(inner.ID().StepID())
		if latest == nil && !root.Edited && root.Signature != step.Signature {
			root.Signature = step.Signature
			d.Put(&root)
		}
		inner = newAttemptForCaller(d, parent, &root, inner)
		inheritRerunOptions(inner, first, keepFailures)
		d.Enqueue(inner, step.Delay)
	}
	next.Wait, inner = state.WaitNone, d.FollowInFirstRun(inner)
	d.End(next, &state.Result{Type: state.ResultSpawned, Link: inner.ID().String()}, nil, 0)
	return next, nil
}

// inheritRerunOptions applies the decisions of a caller's rerun to the attempt that repeats its call.
func inheritRerunOptions(e, rerun *state.Execution, keepFailures bool) {
	e.KeepFailures, e.ForgetFailures, e.AcceptChanges, e.Reuse = keepFailures, rerun.ForgetFailures, rerun.AcceptChanges, rerun.Reuse
}

// newAttemptForCaller returns the attempt after latest, with the code that a new step of the caller
// would get.
func newAttemptForCaller(d *core.Decision, caller *state.Execution, s *state.Step, latest *state.Execution) *state.Execution {
	e := d.NewAttempt(s, latest.Workspace, latest.Attempt+1, latest.Tier)
	e.RecurrenceStart, e.ExpectedMemory = latest.RecurrenceStart, d.ExpectedMemoryAfter(latest)
	if d.UseCurrentCode(e); s.Sent == nil && d.CodeHasModule(caller, s.Module) {
		e.Code = state.DeployedCode(caller.Code)
	}
	if caller.Workspace == e.Workspace && caller.Session != state.ClientSession {
		e.EnvRevision = caller.EnvRevision
	}
	return e
}

// Compensated reports whether a step made further calls after the last failure that it observed,
// and all of those calls succeeded. That suggests that it cleaned up and then raised.
func Compensated(v *state.View, e *state.Execution) bool {
	r := replayFor(v, e)
	r.add(e)
	for i := len(r.observed) - 1; i >= 0; i-- {
		o := r.observed[i]
		if o.Kind == state.ObservedUncaught || o.timedOutWait() != "" { // a new step would wait again
			return false
		}
		if o.Kind != state.ObservedFailure || r.skipped[o.ID] || !r.unsuccessful(o.Key) {
			continue
		}
		laterCalls := r.calls[countBefore(r.calls, o.at):]
		for _, c := range laterCalls {
			if r.outcome(v.LatestAttempt(c.ID()).ID().String()) != state.ResultValue {
				return false
			}
		}
		return len(laterCalls) > 0
	}
	return false
}
