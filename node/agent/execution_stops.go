package agent

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler"
)

// This file explains a conflict: in the error of a strict run, or in the warning of another one. Its
// functions are called only from the effects queue.

// describeConflict explains why a strict execution does not start a call, and how to continue.
func (e *execution) describeConflict(found conflict, c *call) string {
	actual, hash := callOf(c.SubmitStep), scheduler.NewCallHash(e.assign.Target, c.Replay.Call)
	switch {
	case found.decided != nil:
		return e.describeContradiction(found.decided, preview.Call(actual.Target, actual.Arguments), hash)
	case found.nested.Step != "":
		id, _ := state.ParseStepID(found.nested.Step)
		reason := "The earlier call is step " + found.nested.Step + ", inside a task or workflow whose result was reused. It may have moved here.\n"
		return e.describeRepetition(compareCalls(e.recordedCalls(id, c.Target).Recorded, actual)+reason, e.run, scheduler.DifferenceID("0", hash))
	}
	earlier, step := found.call, e.stepName(found.call.Step)
	calls, id := e.recordedCalls(state.StepID{Number: earlier.Step}, earlier.Target), scheduler.DifferenceID(strconv.Itoa(earlier.Step), hash)
	text := compareCalls(calls.Recorded, actual) + explainRepetition(earlier, actual.Target)
	var advice []string
	// The result of a call with other items, or of a task that has made the call, is not a substitute.
	switch same := (earlier.Target == actual.Target || earlier.Gone) && !slices.Contains(earlier.Nested, actual.Target); {
	case earlier.Unrunnable:
		text += "Before you accept the new call, run 'coflux runs cancel " + step + "'.\n"
	case hasOtherItems(earlier, actual.Target):
		if calls.FailedItem != "" {
			advice = append(advice, "To skip or correct the failed item instead, restore the items, and run 'coflux runs repair "+calls.FailedItem+" --value null', or the same with --arg.")
		}
	case same && !earlier.Failed:
		advice = append(advice, reuseAdvice(step, e.run))
	case same && earlier.KeyRead && !earlier.Handled && len(earlier.Nested) == 0:
		advice = append(advice, "If both calls mean the same, make the new one with the earlier idempotency key: 'coflux runs rerun --reuse "+step+" "+e.run+"'.")
	}
	return e.describeRepetition(text, e.run, id, advice...)
}

// explainRepetition returns a line that says why a new call of target may repeat an earlier call, or ""
// if that is evident.
func explainRepetition(earlier scheduler.ChangedCall, target string) string {
	switch {
	case earlier.Unrunnable:
		return fmt.Sprintf("The earlier call has not finished, and %s no longer exists. It may have started before it was interrupted.\n", earlier.Target)
	case earlier.Target == target && earlier.Items > 1:
		return fmt.Sprintf("The earlier call is a batch of %d items of a map. If one item differs, all of them run again, and so may later batches.\n", earlier.Items)
	case earlier.Target == target && earlier.Failed && earlier.Handled:
		return "The earlier call has failed, and other calls have already reacted to that.\n"
	case earlier.Target == target && earlier.Failed && len(earlier.Nested) > 0:
		return fmt.Sprintf("The earlier call has failed after it called %s, which the new one would not reuse.\n", strings.Join(earlier.Nested, ", "))
	case earlier.Target == target && earlier.Failed && earlier.KeyRead:
		return "The earlier call has failed after it read its idempotency key, so it may have had its effect. The new call would get another key.\n"
	case earlier.Target == target && earlier.Failed:
		return "The earlier call has failed, but may have had its effect.\n"
	case earlier.Target == target:
		return ""
	case includesTarget(earlier, target):
		return fmt.Sprintf("%s has already called %s.\n", earlier.Target, target)
	case earlier.Gone:
		return fmt.Sprintf("%s no longer exists, so any new call before it could be its replacement.\n", earlier.Target)
	}
	return fmt.Sprintf("%s or one of its calls has restart=False, so any new call before it could be its replacement.\n", earlier.Target)
}

// hasOtherItems reports whether an earlier batch can differ from a new call of target only in its items.
func hasOtherItems(earlier scheduler.ChangedCall, target string) bool {
	return earlier.Items > 1 && earlier.Target == target && !earlier.Gone
}

// recordedCalls is like readCallsOf, but returns only the target if there is no response.
func (e *execution) recordedCalls(step state.StepID, target string) *scheduler.Calls {
	if calls := e.readCallsOf(step); calls != nil {
		return calls
	}
	return &scheduler.Calls{Recorded: scheduler.Call{Target: target}}
}

// describeRepetition returns the error for a call that may repeat an earlier one. comparison shows both.
func (e *execution) describeRepetition(comparison, run, differenceID string, advice ...string) string {
	change := e.history.changed.change
	return fmt.Sprintf("%s was stopped: %s, and a new call may repeat an earlier one.\n%sThe new call was not started.\n%s",
		e.assign.Target, change, comparison, e.describeChoices(change, run, differenceID, advice))
}

// describeContradiction returns the error for a call or an operation, shown as now, that comes in
// place of a decision.
func (e *execution) describeContradiction(decided *scheduler.Operation, now, hash string) string {
	change := e.history.changed.change
	return fmt.Sprintf("%s was stopped: %s, and it may contradict an earlier decision.\n%sThe new one was not started.\n%s", e.assign.Target, change,
		compareWithDecision(decided, now), e.describeChoices(change, e.run, scheduler.DifferenceID(decisionName(decided), hash), nil))
}

func compareWithDecision(decided *scheduler.Operation, now string) string {
	outcome := "The earlier question was answered, and has not been asked again. A question with with_key() keeps its answer when it is reworded."
	if decided.Decision.TimedOut {
		outcome = "The earlier wait has timed out, other calls have reacted to that, and it has not been made again."
	} else if decided.Kind == scheduler.OperationWait {
		outcome = "The earlier wait has received its event, and has not been made again."
	}
	return fmt.Sprintf("  before: %s\n  now:    %s\n%s\n", formatOperation(*decided), now, outcome)
}

// describeChoices explains how to continue a run that has stopped, one way per line.
func (e *execution) describeChoices(change, run, differenceID string, advice []string) string {
	switch change {
	case scheduler.NoChange: // the next attempt would probably make yet another call
		return strings.Join(append(advice, acceptAllAdvice(run), determinismAdvice), "\n")
	case scheduler.ChangeOfCode:
		advice = slices.Insert(advice, 0, e.oldCodeAdvice(run))
	}
	return strings.Join(append(advice, "To accept only this difference, even if that repeats an effect, run 'coflux runs rerun --accept "+differenceID+" "+run+"'.",
		"(--accept-changes would also accept all differences that have not been shown.)"), "\n")
}

func (e *execution) oldCodeAdvice(run string) string {
	if e.assign.Code == "" {
		return "To continue as before, restore the old code and run 'coflux runs rerun " + run + "'."
	}
	return "To continue with the old code, run 'coflux runs rerun --same-version " + run + "'."
}

func reuseAdvice(step, run string) string {
	return "If both calls mean the same, use the earlier result with 'coflux runs rerun --reuse " + step + " " + run + "'."
}

func acceptAllAdvice(run string) string {
	return "To make every new call, even if that repeats an effect, run 'coflux runs rerun --accept-changes " + run + "'."
}

// failExtracted fails the execution because its new call may repeat one that another function has made.
// details are those of a scheduler.CodeExtractedCall.
func (e *execution) failExtracted(c *call, details map[string]string) {
	id, _ := state.ParseStepID(details["step"])
	by, run := "a caller", id.Run
	var advice []string
	if details["caller"] != "" {
		by, run = details["caller"], details["run"]
	}
	if details["reusable"] != "" {
		advice = append(advice, reuseAdvice(details["step"], run))
	}
	differenceID := scheduler.DifferenceID("0", scheduler.NewCallHash(e.assign.Target, c.Replay.Call))
	e.failChanged(fmt.Sprintf("%s was stopped: after a change, a new call may repeat one that %s made earlier (step %s).\n%sThe new call was not started.\n%s",
		e.assign.Target, by, id, compareCalls(e.recordedCalls(id, c.Target).Recorded, callOf(c.SubmitStep)), e.describeChoices(scheduler.ChangeOfCode, run, differenceID, advice)))
}

// stopIfMoved returns a callback for the reply to a question or a wait. It stops the execution if the
// leader has refused that as scheduler.CodeMovedDecision, and otherwise calls done.
func (e *execution) stopIfMoved(done func(scheduler.Reply)) func(scheduler.Reply) {
	return func(p scheduler.Reply) {
		if p.Err == nil || p.Err.Code != scheduler.CodeMovedDecision {
			done(p)
			return
		}
		e.do(func() {
			e.failChanged(fmt.Sprintf("%s was stopped: the code has changed, and it may contradict an earlier decision: %s.\n%s",
				e.assign.Target, p.Err.Message, e.describeChoices(scheduler.ChangeOfCode, p.Err.Details["run"], p.Err.Details["difference"], nil)))
		})
	}
}

// failIfContinuingEarly fails a strict workflow that calls continue_as_new() before it has made all
// earlier calls again, because the next run could repeat them.
func (e *execution) failIfContinuingEarly() bool {
	e.a.mu.Lock()
	var first scheduler.ChangedCall
	if h := e.history; h != nil && h.strict && h.changed.change != scheduler.NoChange {
		first = h.changed.oldest(func(scheduler.ChangedCall) bool { return true })
	}
	e.a.mu.Unlock()
	if first.Step == 0 {
		return false
	}
	recorded, change, advice := e.recordedCalls(state.StepID{Number: first.Step}, first.Target).Recorded, e.history.changed.change, acceptAllAdvice(e.run)
	if change == scheduler.ChangeOfCode {
		advice = e.oldCodeAdvice(e.run) + "\n" + advice
	}
	e.failChanged(fmt.Sprintf("%s was stopped: %s, and the next run may repeat an earlier call.\n  before: %s\n  now:    continue_as_new()\nThe next run was not started.\n%s",
		e.assign.Target, change, preview.Call(recorded.Target, recorded.Arguments), advice))
	return true
}

// stopWithCallee fails a strict execution if a call that it waits for was stopped at a conflict, and
// reports whether it did so. An except clause would otherwise treat the stop as a failure of the call.
// It may be called from any goroutine.
func (e *execution) stopWithCallee(r *state.Result) bool {
	if r == nil || r.Error == nil || r.ReasonCode() != state.ReasonChangedCode {
		return false
	}
	e.a.mu.Lock()
	strict := e.history != nil && e.history.strict
	e.a.mu.Unlock()
	if !strict {
		return false
	}
	e.do(func() { e.failChanged(rerunCommand.ReplaceAllString(r.Error.Message, "${1}"+e.run+"'")) })
	return true
}

// rerunCommand matches a suggested rerun. Rerunning a caller instead continues both runs.
var rerunCommand = regexp.MustCompile(`('coflux runs rerun (?:--[^']+ )?)R\w+'`)

// warnIfChanged warns if the attempt has not made an earlier call again after a change. complete is as
// in warnIfDiverged.
func (e *execution) warnIfChanged(complete bool) {
	e.a.mu.Lock()
	h := e.history
	var first scheduler.ChangedCall
	others := 0
	if h != nil && (complete && h.changed.change != scheduler.NoChange || h.mayHaveDiverged) && !e.reported {
		first, others = h.changed.oldest(func(scheduler.ChangedCall) bool { return true }), len(h.changed.unmatched)-1
	}
	e.a.mu.Unlock()
	if first.Step == 0 {
		return
	}
	calls, msg := e.recordedCalls(state.StepID{Number: first.Step}, first.Target), e.describeChange()
	if now := calls.Replacement; now != nil && !h.strict && (first.Exclusive || includesTarget(first, now.Target)) {
		msg += "a new call may have repeated an earlier one.\n" + compareCalls(calls.Recorded, *now) + "With strict=True, the run stops before such a call starts."
	} else {
		msg += "it has not made this earlier call again: " + preview.Call(calls.Recorded.Target, calls.Recorded.Arguments) + "."
	}
	if others > 0 {
		msg += fmt.Sprintf(" Other earlier calls that it has not made again: %d.", others)
	}
	e.warn(msg)
}

// describeChange returns the beginning of a warning about the effects of a change.
func (e *execution) describeChange() string {
	if change := e.history.changed.change; change != scheduler.ChangeOfCode {
		return e.assign.Target + " has resumed, but " + change + ", and "
	}
	return "The code of " + e.assign.Target + " has changed, and "
}

// warnIfUndecided is like warnIfChanged for a decision.
func (e *execution) warnIfUndecided(complete bool) {
	e.a.mu.Lock()
	var decided *scheduler.Operation
	if h := e.history; h != nil && (complete || h.mayHaveDiverged) && !e.reported {
		decided = h.contradicted(true)
	}
	e.a.mu.Unlock()
	if decided != nil {
		e.warn(e.describeChange() + "it has not replayed the outcome of " + formatOperation(*decided) + ", so it may have acted against that decision.")
	}
}

// warnAfterWait warns that a new call may have repeated a step from just before a suspend().
func (e *execution) warnAfterWait(step int, c *call) {
	recorded := e.recordedCalls(state.StepID{Number: step}, c.Target).Recorded
	e.warn(e.describeChange() + "a new call may have repeated one from before suspend(), unless that was part of the wait.\n" + strings.TrimSpace(compareCalls(recorded, callOf(c.SubmitStep))))
}
