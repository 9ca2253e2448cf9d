package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A child workflow or a waiting task gets a bad result as an argument, so no replay of its own would notice it.
// This file stops such steps when their version is rolled back (../RULES.md 24).

// StopAtBadArguments fails an unfinished execution whose arguments may come from a bad result, unless a
// replay of its workflow will deal with it, or it is running and cannot resume. It reports whether it did so.
func (d *Decision) StopAtBadArguments(e *state.Execution, inputs *BadInputs) bool {
	if _, version := d.BadVersionOf(e); version == nil || !canStopAtArguments(&d.View, e) {
		return false
	}
	result := inputs.FirstBefore(e)
	if result == nil {
		return false
	}
	message := describeBadArguments(e, result)
	d.Finish(e, &state.Result{
		Type:   state.ResultError,
		Reason: state.ReasonChangedCode.Text(),
		Error:  &state.Error{Type: ErrorNondeterminism, Message: message, Retryable: new(false)},
	})
	if e.Session != "" {
		d.Emit(EventAbort, e.Session, e.ID())
	}
	return true
}

func canStopAtArguments(v *state.View, e *state.Execution) bool {
	run := v.Run(e.Run)
	step := v.Step(e.ID().StepID())
	if e.Job.Pinned || e.Interruption != nil || step.Cleanup {
		return false
	}
	if e.Step == 1 {
		return run.Parent != "" && (e.Session == "" || step.Durable)
	}
	isRunning := v.LatestAttempt(state.StepID{Run: e.Run, Number: 1}).Result == nil
	if e.Session != "" || (isRunning && run.Durable) {
		return false
	}
	return !isRunning || e.FollowsFailure() || step.Delay > 0
}

// badArgumentsMark is part of the error of a step. Its callers may fail with the same text.
func badArgumentsMark(id state.StepID) string {
	return fmt.Sprintf("(step %s) was stopped, because its arguments may come from", id)
}

// describeBadArguments returns the error of a step that has stopped. StopOf reads the last line.
func describeBadArguments(e *state.Execution, result *BadResult) string {
	id := result.Version.Rollback
	step := e.ID().StepID()
	return strings.Join([]string{
		fmt.Sprintf("%s %s a result of version %d of %s, which was rolled back. "+
			"The code of %s (step %s) has changed since.",
			e.Target, badArgumentsMark(step), result.Version.Number, result.Deployment,
			result.Target, result.ID().StepID()),
		fmt.Sprintf("To continue with these arguments, run 'coflux runs rerun --reuse %s %s'.", id, step),
		fmt.Sprintf("To recompute them, run 'coflux runs rerun --accept %s --repeat-steps %s'.", id, result.reader),
		describeBulkDecision(id),
	}, "\n")
}

// checkBadArguments refuses another attempt of a step that has stopped at its arguments, until a user has
// decided to keep them. After a recomputation, only a caller may resume it, because its arguments are the same.
func (r *RerunStep) checkBadArguments(v *state.View, latest *state.Execution, choices []state.RollbackDecision) error {
	stop := latest.Result
	if stop == nil || stop.Error == nil {
		return nil
	}
	if !strings.Contains(stop.Error.Message, badArgumentsMark(latest.ID().StepID())) {
		return nil
	}
	id := StopOf(stop).Shared
	reuses, recomputes := decisionAbout(v, latest.Run, id)
	if recomputes && !r.isByCaller {
		return &Error{
			Code:    CodeBadRequest,
			Details: map[string]string{"skipped": SkippedCalled},
			Message: "its caller recomputes its arguments, so it could repeat the work of the new call",
			Hint:    "rerun the caller if that has not finished, and dismiss this failure",
		}
	}
	if reuses || recomputes || slices.Contains(choices, state.RollbackDecision{Rollback: id}) {
		return nil
	}
	lines := strings.Split(stop.Error.Message, "\n")
	return &Error{
		Code:    CodeBadRequest,
		Details: map[string]string{"skipped": SkippedCalled},
		Message: "its arguments may come from a version that was rolled back, and only its caller can recompute them",
		Hint:    strings.Join(lines[1:len(lines)-1], " "),
	}
}
