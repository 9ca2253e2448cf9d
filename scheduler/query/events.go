package query

import "github.com/coflux-mesh/coflux/consensus/state"

func EventSize(e *state.Event) int { return len(e.Key) + StoredSize(e.Value) }

func PastDeadline(w *state.EventWait, now int64) bool { return w.Deadline != 0 && w.Deadline <= now }

// EventReceiver returns the unfinished attempt that reads the outcome of an open wait, or nil if
// there is none.
func EventReceiver(v *state.View, in *state.Input) *state.Execution {
	id, _ := state.ParseExecutionID(in.Execution)
	e := v.Execution(id)
	if e == nil {
		return nil
	}
	if e = LastAttempt(v, e); e.Result == nil {
		return e
	}
	for e := range v.Attempts(id.StepID()) { // a generator continues after its result
		if e.Workspace == in.Workspace && (e.Result == nil || e.Result.Type == state.ResultValue && hasOpenOutputStream(v, e)) {
			return e
		}
	}
	return nil
}

// hasOpenOutputStream reports whether an execution has an open stream.
func hasOpenOutputStream(v *state.View, e *state.Execution) bool {
	for s := range v.StreamsByStep(e.ID().StepID()) {
		if s.End == nil && s.Attempt == e.Attempt {
			return true
		}
	}
	return false
}

// VisibleInput returns an input as seen from a workspace, or nil if it is unknown or belongs to
// another project.
func VisibleInput(v *state.View, workspace, input string) *state.Input {
	id, ok := state.ParseInputID(input)
	if !ok {
		return nil
	}
	in := v.Input(id)
	if in == nil || in.Workspace != workspace && v.Project(in.Workspace) != v.Project(workspace) {
		return nil
	}
	return in
}
