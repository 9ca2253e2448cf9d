package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/text/truncate"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// MaxWarnings is the maximum number of warnings per execution, and MaxWarningLen the maximum length
// of each, in bytes.
const MaxWarnings, MaxWarningLen = 5, 2000

var MoreWarnings = fmt.Sprintf("This attempt has more warnings, but only the first %d are recorded. Fix their causes to see the others.", MaxWarnings)

// Warn adds a warning to an execution. If it belongs to a called workflow, the caller's run shows
// the warning too, because that is the run that users look at.
func (d *Decision) Warn(e *state.Execution, text string) {
	for depth := 0; e != nil && text != "" && depth <= query.MaxCallers; depth++ {
		e = d.Execution(e.ID())
		text = truncate.FitBytes(strings.ToValidUTF8(text, ""), MaxWarningLen, "…")
		if slices.Contains(e.Warnings, text) || slices.Contains(e.Warnings, MoreWarnings) {
			return
		}
		updated, stored := *e, text
		if len(e.Warnings) >= MaxWarnings {
			stored = MoreWarnings
		}
		updated.Warnings = append(slices.Clip(e.Warnings), stored)
		d.Put(&updated)
		if e = d.CallerOfRun(e.Run); depth == 0 {
			text = "In run " + updated.Run + ": " + text
		}
	}
}

// WarnRun adds a warning to the workflow of e's run, where a client that waits for the run sees it.
func (d *Decision) WarnRun(e *state.Execution, text string) {
	d.Warn(d.LatestAttempt(state.StepID{Run: e.Run, Number: 1}), text)
}

// CallerOfRun returns the latest attempt of the step that has called a run's workflow, or nil.
// For a run that continues another, it is the root of the first run.
func (d *Decision) CallerOfRun(run string) *state.Execution {
	call := query.ParentOf(&d.View, state.StepID{Run: run, Number: 1})
	if call == nil || d.Run(call.Run) == nil {
		return nil
	}
	caller := call
	if call.Step != 1 {
		caller = query.ParentOf(&d.View, call.ID().StepID())
	}
	if caller == nil {
		return nil
	}
	return d.LatestAttempt(caller.ID().StepID())
}

// warnIfBlockSkipped warns if a workflow has ended without the process that would have run its
// finally and with blocks.
func (d *Decision) warnIfBlockSkipped(e *state.Execution, result *state.Result) {
	interrupted := result.Type == state.ResultCancelled || result.Type == state.ResultTimeout
	if r := e.Resumption; interrupted && r != nil && r.OpenBlock != "" && e.Session == "" {
		d.Warn(e, fmt.Sprintf("%s had released its process (release-waiting), so the finally, with or except blocks around %s have not run. "+
			`To run them after a cancellation or a timeout, add an option such as cleanup="1m" to the workflow.`, e.Target, r.OpenBlock))
	}
}
