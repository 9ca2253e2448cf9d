package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/text/truncate"
)

// maxWarnings is the maximum number of warnings per execution, and maxWarningLen the maximum length
// of each, in bytes.
const maxWarnings, maxWarningLen = 5, 2000

var moreWarnings = fmt.Sprintf("This attempt has more warnings, but only the first %d are recorded. Fix their causes to see the others.", maxWarnings)

// warn adds a warning to an execution. If it belongs to a called workflow, the caller's run shows
// the warning too, because that is the run that users look at.
func (d *decision) warn(e *state.Execution, text string) {
	for depth := 0; e != nil && text != "" && depth <= maxCallers; depth++ {
		e = d.Execution(e.ID())
		text = truncate.FitBytes(strings.ToValidUTF8(text, ""), maxWarningLen, "…")
		if slices.Contains(e.Warnings, text) || slices.Contains(e.Warnings, moreWarnings) {
			return
		}
		updated, stored := *e, text
		if len(e.Warnings) >= maxWarnings {
			stored = moreWarnings
		}
		updated.Warnings = append(slices.Clip(e.Warnings), stored)
		d.Put(&updated)
		if e = d.callerOfRun(e.Run); depth == 0 {
			text = "In run " + updated.Run + ": " + text
		}
	}
}

// callerOfRun returns the latest attempt of the step that has called a run's workflow, or nil.
// For a run that continues another, it is the root of the first run.
func (d *decision) callerOfRun(run string) *state.Execution {
	call := parentOf(&d.View, state.StepID{Run: run, Number: 1})
	if call == nil || d.Run(call.Run) == nil {
		return nil
	}
	caller := call
	if call.Step != 1 {
		caller = parentOf(&d.View, call.ID().StepID())
	}
	if caller == nil {
		return nil
	}
	return d.LatestAttempt(caller.ID().StepID())
}

// warnIfLessStrict warns a strict run that a workflow that it has called is not strict.
func (d *decision) warnIfLessStrict(run *state.Run) {
	if run.Strict || run.Parent == "" || firstRunID(run) != "" {
		return
	}
	if caller := d.callerOfRun(run.ID); caller != nil && d.Run(caller.Run).Strict {
		d.warn(caller, "This run is strict, but the workflow "+run.Target+" that it calls is not, so that workflow may repeat a call when it resumes. Give it strict=True.")
	}
}
