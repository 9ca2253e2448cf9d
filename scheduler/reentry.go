package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

// reenter repeats a failed call of a durable run as another attempt of its step, if that step has
// made calls of its own. A new step, or a new run for a child workflow, would repeat the nested
// calls that succeeded. It returns nil if the call needs a new step.
func (d *decision) reenter(c *stepCall) (*state.Execution, error) {
	parent, r, number, requires := c.caller, c.SubmitStep, c.replaces, c.requires
	call := d.LatestAttempt(state.StepID{Run: parent.Run, Number: number})
	if call == nil || r.Replay.Call == "" || call.Workspace != parent.Workspace || d.isBeingCancelled(call) {
		return nil, nil
	}
	step := *d.Step(call.ID().StepID())
	if outcome := Outcome(&d.View, call.ID()); outcome == nil || outcome.Type == state.ResultValue || step.Recurrent || step.Edited || step.Type != r.Type {
		return nil, nil
	}
	inner := call // the attempt that ran the function
	if root := d.spawned(call); root != nil {
		inner = d.LatestAttempt(root.ID().StepID())
	}
	latest := d.spawned(inner) // non-nil if the called workflow has continued as new
	if latest != nil {
		inner = d.LatestAttempt(latest.ID().StepID())
	}
	if inner.Workspace != parent.Workspace || !d.Run(inner.Run).Durable || latest == nil && !d.hasCalled(inner) {
		return nil, nil
	}
	first := d.restartOf(parent)
	keepFailures := keepsFailures(first, d.Run(parent.Run).Strict)
	if inner != call && !d.Run(parent.Run).Strict && !d.Run(inner.Run).Strict && inner.Result != nil && inner.Result.Type != state.ResultValue {
		if name, err := d.outdatedVariable(inner); err != nil {
			d.warn(parent, step.Target+" cannot resume, because state "+name+" has changed since it was read. "+
				"It therefore restarts from scratch, and its completed calls are rerun.")
			return nil, nil
		}
	}
	switch {
	case d.wasUndone(inner) && keepFailures:
		d.warn(parent, step.Target+" has cleaned up after a cancellation or a timeout, and that outcome is kept. "+
			"'coflux runs rerun --keep-failures=false' restarts it from scratch.")
		return firstAttempt(&d.View, call), nil
	case !d.wasUndone(inner) && !compensated(&d.View, inner):
	case keepFailures:
		d.warn(parent, step.Target+" made calls after the failure that ended it, and that failure is kept, so it will fail again. "+
			"'coflux runs rerun --keep-failures=false' restarts it from scratch.")
	default:
		c.undone = true
		d.warn(parent, step.Target+" made calls after the failure that ended it, perhaps to undo its work. "+
			"It therefore restarts from scratch, and its completed calls are rerun.")
		return nil, nil
	}
	if err := setOptions(&step, r.Options); err != nil {
		return nil, err
	}
	step.Requires, step.Streams, step.Unmatched = requires, r.Streams, d.unmatchedFor(c)
	d.Put(&step)
	next := d.newAttemptForCaller(parent, &step, call)
	if inner == call {
		inheritRerunOptions(next, first, keepFailures)
		d.queue(next, step.Delay)
		return next, nil
	}
	if outcome := Outcome(&d.View, inner.ID()); outcome != nil && outcome.Type != state.ResultValue { // otherwise a user has already rerun it
		inner = d.newAttemptForCaller(parent, d.Step(inner.ID().StepID()), inner)
		inheritRerunOptions(inner, first, keepFailures)
		d.queue(inner, step.Delay)
	}
	next.Wait, inner = state.WaitNone, d.followInFirstRun(inner)
	d.end(next, &state.Result{Type: state.ResultSpawned, Link: inner.ID().String()}, nil, 0)
	return next, nil
}

// inheritRerunOptions applies the decisions of a caller's rerun to the attempt that repeats its call.
func inheritRerunOptions(e, rerun *state.Execution, keepFailures bool) {
	e.KeepFailures, e.ForgetFailures, e.AcceptChanges, e.Reuse = keepFailures, rerun.ForgetFailures, rerun.AcceptChanges, rerun.Reuse
}

// newAttemptForCaller returns the attempt after latest, with the code that a new step of the caller
// would get.
func (d *decision) newAttemptForCaller(caller *state.Execution, s *state.Step, latest *state.Execution) *state.Execution {
	e := d.newAttempt(s, latest.Workspace, latest.Attempt+1, latest.Tier)
	e.RecurrenceStart, e.ExpectedMemory = latest.RecurrenceStart, d.expectedMemoryAfter(latest)
	if d.useCurrentCode(e); s.Sent == nil && d.codeHasModule(caller, s.Module) {
		e.Code = state.DeployedCode(caller.Code)
	}
	if caller.Workspace == e.Workspace && caller.Session != state.ClientSession {
		e.EnvRevision = caller.EnvRevision
	}
	return e
}

// hasCalled reports whether any attempt of a step has made a call, requested human input, or waited
// for or sent an event.
func (d *decision) hasCalled(e *state.Execution) bool {
	for attempt := range d.Attempts(e.ID().StepID()) {
		for range d.Children(attempt.ID()) {
			return true
		}
		for range d.InputsByExecution(attempt.ID()) {
			return true
		}
		for range d.SentEvents(attempt.ID()) {
			return true
		}
	}
	return false
}

// compensated reports whether a step made further calls after the last failure that it observed,
// and all of those calls succeeded. That suggests that it cleaned up and then raised.
func compensated(v *state.View, e *state.Execution) bool {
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
