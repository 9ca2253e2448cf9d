package core

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// CheckNotReplaced refuses to run a replaced step of a strict run again.
func (d *Decision) CheckNotReplaced(workspace string, id state.StepID) error {
	isStrict := func(run *state.Run) bool { return run != nil && run.Strict }
	if run := d.Run(id.Run); isStrict(run) && run.Parent != "" {
		if err := d.RequireUnpacked(workspace, state.ExtractRunID(run.Parent)); err != nil {
			return err
		}
	}
	by, text := query.FindReplacement(&d.View, workspace, id)
	if text == "" || !isStrict(d.Run(id.Run)) && !isStrict(d.Run(by.Run)) {
		return nil
	}
	return &Error{Code: CodeBadRequest, Message: text, Details: map[string]string{"replacedBy": by.String()},
		Hint: "the run is strict: if step " + by.String() + " has failed too, rerun or repair that step instead"}
}

// CheckRepeatable refuses another attempt of the root of a connection, or of a step whose values
// have expired.
func (d *Decision) CheckRepeatable(id state.StepID) error {
	if first := d.Execution(state.ExecutionID{Run: id.Run, Step: id.Number, Attempt: 1}); first == nil || first.Session != state.ClientSession {
		return d.checkValuesKept(id, map[string]bool{})
	}
	return &Error{Code: CodeBadRequest, Message: "run " + id.Run + " was started by a notebook or script, which the mesh cannot run again",
		Hint: "run the notebook or script again, or rerun one of its steps"}
}
