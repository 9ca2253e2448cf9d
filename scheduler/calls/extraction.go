package calls

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Changed code may move a call into a task or child workflow, whose history does not have it. A step
// therefore stores the calls that its callers have not made again. See "Strict runs" in scheduler/replay/DESIGN.md.

// CodeExtractedCall is the error code for a new call of a strict run that may repeat an earlier call
// of another function. Details["step"] is that call. For the other details, see movedCallError.
const CodeExtractedCall = "extracted_call"

// maxUnmatched is the maximum length of state.Step.Unmatched.
const maxUnmatched = 64

// unmatchedFor returns the Unmatched field for the step of a call.
func unmatchedFor(d *core.Decision, c *stepCall) []state.UnmatchedCall {
	// A failed call that is made again comes before the calls that followed it.
	list := slices.DeleteFunc(slices.Clone(c.Unmatched), func(earlier state.UnmatchedCall) bool {
		id, _ := state.ParseStepID(earlier.Step)
		return c.replaces != 0 && id.Number >= c.replaces
	})
	list = append(list, inheritedUnmatched(d, c.caller)...)
	if len(list) > maxUnmatched {
		warnPartlyCompared(d, c.caller, maxUnmatched, "tasks that it has not called again")
	}
	return list[:min(len(list), maxUnmatched)]
}

// inheritedUnmatched returns the calls that the callers of e had not made again when they called it.
func inheritedUnmatched(d *core.Decision, e *state.Execution) []state.UnmatchedCall {
	step := e.ID().StepID()
	if !d.Run(e.Run).Strict || restartOf(d, e).AcceptChanges {
		return nil
	}
	if step.Number == 1 {
		call := query.ParentOf(&d.View, step)
		if call == nil {
			return nil
		}
		step = call.ID().StepID()
	}
	return d.Step(step).Unmatched
}

// checkExtraction refuses a new call that may repeat an unmatched call of one of its callers.
func checkExtraction(d *core.Decision, c *stepCall) error {
	for _, earlier := range inheritedUnmatched(d, c.caller) {
		if id, ok := state.ParseStepID(earlier.Step); ok && earlier.Target == c.Target && isStillUnmatched(d, id) {
			return &core.Error{Code: CodeExtractedCall, Details: map[string]string{"step": earlier.Step},
				Message: "the code has changed, and this call of " + c.Target + " may repeat step " + earlier.Step}
		}
	}
	return nil
}

// isStillUnmatched reports whether a step's caller has not reused it with its latest code.
func isStillUnmatched(d *core.Decision, id state.StepID) bool {
	if d.Step(id) == nil {
		return false
	}
	latest := d.LatestAttempt(query.ParentOf(&d.View, id).ID().StepID())
	for e := range d.Attempts(id) {
		for h := range d.HitsByExecution(e.ID()) {
			if by, _ := state.ParseExecutionID(h.Parent); by.StepID() == latest.ID().StepID() && !codeDiffers(d.Execution(by), latest) {
				return false
			}
		}
	}
	return true
}
