package calls

import (
	"fmt"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// matchUnknownOutcome returns an earlier execution of a call with restart=False or once= that started,
// and then neither returned nor raised. It may have had its effect, so the call is not made again.
func matchUnknownOutcome(d *core.Decision, c *stepCall) (found *state.Execution) {
	if !c.own || c.key == "" || !c.Once && c.caller.Attempt == 1 {
		return nil
	}
	replaysOther := replaysOtherStep(d, c.caller, c.key)
	anyWithMemoKey(d, c.caller, c.key, func(e *state.Execution) bool {
		started := query.InterruptedAttempt(&d.View, e)
		if k := once.UnknownOnceKey(d, e); k != nil { // a later attempt may have been refused
			started = d.Execution(k.Owner())
		}
		if started != nil && staysUnknown(d, started, c) && !replaysOther(e) {
			found = query.FirstAttempt(&d.View, started)
		}
		return found != nil
	})
	return found
}

// staysUnknown reports whether the interrupted attempt e keeps a call from being made again. Removing
// an option from the code does not answer what the function itself has doubted.
func staysUnknown(d *core.Decision, e *state.Execution, c *stepCall) bool {
	if query.FactsOf(e).NoEffect {
		return false
	}
	for attempt := range d.Attempts(e.ID().StepID()) {
		if query.FactsOf(attempt).Claimed {
			return once.UnknownOnceKey(d, e) != nil
		}
	}
	return c.Once || e.Once && e.Result.ReasonCode() == state.ReasonEffectUnknown
}

// itemStaysUnknown is like staysUnknown, for an item that has failed in its batch.
func itemStaysUnknown(d *core.Decision, c *stepCall) bool {
	if !c.own || !c.Once || !c.item.failed() || query.HasKnownOutcome(c.item.Failure) {
		return false
	}
	earlier := d.LatestAttempt(state.StepID{Run: c.caller.Run, Number: replacedStepOf(d, c)})
	return earlier == nil || !query.FactsOf(earlier).NoEffect
}

// warnIfRepeated warns that a retry or rerun makes a call with restart=False or once= again, after
// it has raised an exception.
func warnIfRepeated(d *core.Decision, c *stepCall) {
	if c.replaces == 0 || c.caller.ReplayFrom != 0 {
		return
	}
	earlier := state.StepID{Run: c.caller.Run, Number: c.replaces}
	if text := repetitionWarning(&d.View, earlier); text != "" && (c.Once || !d.Step(earlier).Once) {
		d.Warn(c.caller, text)
	}
}

// repetitionWarning describes the risk of repeating a step, or returns "" unless it has
// restart=False or once=, and has raised an exception that may have followed its effect.
func repetitionWarning(v *state.View, id state.StepID) string {
	step, e, option := v.Step(id), v.LatestAttempt(id), "restart=False"
	if !step.Once {
		// A call that has joined a key shares the exception of its owner. The receiver of an idempotency
		// key recognizes a repetition.
		e, option = query.Last(v, e.ID()), "once="
		if e == nil || step.Type != state.TypeTask || !query.FactsOf(e).Claimed || query.HasReadKey(v, e.ID().StepID()) {
			return ""
		}
		if query.FactsOf(e).Raised == state.ErrorWithoutEffect {
			return ""
		}
	}
	if !query.HasKnownOutcome(e.Result) || e.Result.Error == nil || e.Result.Error.Type == query.ErrorNondeterminism || e.Result.ReasonCode() == state.ReasonEffectRefused {
		return ""
	}
	if query.WasNotCalled(v, id) {
		return ""
	}
	return fmt.Sprintf("%s has %s, but runs again, because step %s raised %s. If that can happen after its effect, as with a lost response, raise coflux.EffectUnknown instead.",
		step.Target, option, id, e.Result.Error.Type)
}

// RepetitionWarning returns a warning about a call with restart=False or once= that a rerun of the
// attempt e would make again, or "". keepsHandled is whether handled failures are replayed.
func RepetitionWarning(v *state.View, e *state.Execution, keepsHandled bool) string {
	if id := e.ID().StepID(); e.Result != nil && query.FactsOf(e).Claimed {
		if text := repetitionWarning(v, id); text != "" {
			return text
		}
	}
	for pending, seen := []*state.Execution{e}, map[state.StepID]bool{}; len(pending) > 0; pending = pending[1:] {
		caller := pending[0]
		if root := query.SpawnedRoot(v, caller); root != nil {
			caller = v.LatestAttempt(root.ID().StepID())
		}
		for _, s := range failedCalls(v, caller, keepsHandled) {
			if text := repetitionWarning(v, s.ID()); text != "" {
				return text
			}
			if !seen[s.ID()] {
				seen[s.ID()], pending = true, append(pending, v.LatestAttempt(s.ID()))
			}
		}
	}
	return ""
}

// RestartWarning returns a warning if a rerun of the attempt e may repeat a call with restart=False that has or
// may have had its effect, because it starts over, or has succeeded and is not strict. Otherwise it returns "".
func RestartWarning(v *state.View, e *state.Execution) string {
	run := v.Run(e.Run)
	reason := "because the workflow is not durable"
	if run.Durable {
		if run.Strict || e.Result == nil || e.Result.Type != state.ResultValue {
			return ""
		}
		reason = "because the run is not strict, so a call with other arguments is made again"
	}
	isKept := func(s *state.Step) bool { return !run.Durable && s.Run == run.ID && isKeptByRestart(v, s) }
	for attempt := range v.Attempts(e.ID().StepID()) {
		for call := range v.Children(attempt.ID()) {
			if attempt.Workspace != e.Workspace || isKept(call) {
				continue
			}
			if !run.Durable && outcomeOfStep(v, call).ReasonCode() == state.ReasonOutcomeDeleted {
				return call.Target + " runs again, " + reason + ". Its run was deleted, so its effects are unknown."
			}
			for _, effect := range query.EffectsOf(v, call) {
				hasKey := query.FactsOf(v.LatestAttempt(effect.ID())).Claimed
				mayHaveRun := effect.Exclusive && !query.WasNotCalled(v, effect.ID())
				if effect.Once && mayHaveRun && !hasKey && !isKept(effect.Step) {
					return fmt.Sprintf("%s has restart=False, but may repeat the effect of step %s, %s.",
						effect.Target, effect.ID(), reason)
				}
			}
		}
	}
	return ""
}

// isKeptByRestart reports whether a run that is not durable reuses a call, or stops at it, when it starts over.
func isKeptByRestart(v *state.View, call *state.Step) bool {
	for attempt := range v.Attempts(call.ID()) {
		if query.FactsOf(attempt).HadEffect {
			return true
		}
	}
	outcome := outcomeOfStep(v, call)
	return (call.MemoKey != "" || call.CacheKey != "") && (outcome == nil || outcome.Type == state.ResultValue)
}

func outcomeOfStep(v *state.View, s *state.Step) *state.Result {
	return query.Outcome(v, v.LatestAttempt(s.ID()).ID())
}

// failedCalls returns the failed calls that a rerun of the attempt e would make again.
func failedCalls(v *state.View, e *state.Execution, keepsHandled bool) (failed []*state.Step) {
	kept := map[int]bool{}
	if v.Run(e.Run).Durable {
		r := replayFor(v, e)
		r.add(e)
		r.retry(retryPolicy{keepHandledFailures: keepsHandled})
		kept = r.handledFailures()
	}
	replaced := map[string]bool{}
	for _, attempt := range slices.Backward(slices.Collect(v.Attempts(e.ID().StepID()))) {
		for s := range v.Children(attempt.ID()) {
			outcome := query.Outcome(v, v.LatestAttempt(s.ID()).ID())
			if outcome != nil && outcome.Type != state.ResultValue && !kept[s.Number] && !replaced[s.MemoKey] && (s.MemoKey != "" || attempt.Attempt == e.Attempt) {
				failed = append(failed, s)
			}
			replaced[s.MemoKey] = s.MemoKey != ""
		}
	}
	return failed
}

// recordNotRepeated explains why a caller that was restarted gets the unknown outcome of e
// again. The step takes the call's timeout, so that a rerun of the step can get more time.
func recordNotRepeated(d *core.Decision, c *stepCall, e *state.Execution) {
	if !c.own || c.caller.ReplayFrom != 0 || !c.Once && !e.Once && d.OnceKeyCount() == 0 {
		return
	}
	outcome := query.Outcome(&d.View, e.ID())
	if outcome == nil || outcome.Type == state.ResultValue {
		return
	}
	if k := once.UnknownOnceKey(d, e); k != nil {
		if query.CallerStop(&d.View, query.Last(&d.View, e.ID())) == "" { // otherwise the run's error says so
			warnNotRepeated(d, c, once.RefuseUnknown(d, k).Message)
		}
		return
	}
	if query.HasKnownOutcome(outcome) || !staysUnknown(d, query.LastAttempt(&d.View, e), c) {
		return
	}
	if step := *d.Step(e.ID().StepID()); !outcome.Lost() && step.Timeout != c.Timeout && c.Timeout >= 0 && c.Timeout <= core.MaxBackoff {
		step.Timeout = c.Timeout
		d.Put(&step)
	}
	if c.Replay.Execution == "" { // otherwise the caller has handled the failure
		warnNotRepeated(d, c, "it may or may not have had its effect: "+query.ResolveAdvice(e.ID().StepID()))
	}
}

// warnNotRepeated warns the caller of c, and the run's workflow, which is what a user reruns.
func warnNotRepeated(d *core.Decision, c *stepCall, reason string) {
	d.Warn(c.caller, fmt.Sprintf("Attempt %d did not call %s again: %s", c.caller.Attempt, c.Target, reason))
	if c.caller.Step > 1 {
		d.WarnRun(c.caller, fmt.Sprintf("%s did not call %s again: %s", c.caller.Target, c.Target, reason))
	}
}

// noteOnceCall remembers a call with restart=False that has a memo option, and therefore no key by
// which matchUnknownOutcome could find it.
func (r *replay) noteOnceCall(o state.Observation) {
	if o.Kind != state.ObservedCall {
		return
	}
	id, _ := state.ParseExecutionID(o.Key)
	// A user's rerun of the step does not replace the attempt whose outcome was unknown.
	if s := r.v.Step(id.StepID()); s != nil && s.Once && r.onceCalls[o.Call].StepID() != id.StepID() {
		r.onceCalls[o.Call] = id
	}
}

// unknownOutcomes returns records that resolve such calls to their earlier steps, unless those have
// returned or raised by themselves. If a user has rerun or repaired a step, that attempt counts.
func (r *replay) unknownOutcomes() (records []state.Observation) {
	for _, call := range slices.Sorted(maps.Keys(r.onceCalls)) {
		id := r.onceCalls[call]
		if query.HasKnownOutcome(query.Outcome(r.v, id)) {
			continue
		}
		latest := r.v.LatestAttempt(id.StepID())
		outcome := query.Outcome(r.v, latest.ID())
		if query.InterruptedAttempt(r.v, latest) != nil || outcome != nil && outcome.Type == state.ResultValue {
			records = append(records, state.Observation{Kind: state.ObservedCall, Call: call, Key: query.FirstAttempt(r.v, latest).ID().String()})
		}
	}
	return records
}
