package query

import "github.com/coflux-mesh/coflux/consensus/state"

// StartsUnchecked reports whether every call that e makes now is new, and nothing can hold it back: its
// step and those of its callers are in their first attempts, no rollback has ended its version, and its
// workspace is not limited to a share of the memory.
func StartsUnchecked(v *state.View, e *state.Execution) bool {
	if e.Interruption != nil || IsOnEndedVersion(v, e) {
		return false
	}
	if IsSecondary(v, e.Workspace) {
		return false
	}
	for ; e != nil; e = ParentOf(v, e.ID().StepID()) {
		if v.LatestAttempt(e.ID().StepID()).Attempt > 1 {
			return false
		}
	}
	return true
}

// InlineHost returns the attempt in whose process the function of e may still be running, or nil. Ending an
// inline attempt does not stop its function.
func InlineHost(v *state.View, e *state.Execution) *state.Execution {
	if e.InlineAttempt == 0 || (e.Result != nil && e.Result.Type == state.ResultValue) {
		return nil
	}
	host := v.Execution(state.ExecutionID{Run: e.Run, Step: e.InlineIn, Attempt: e.InlineAttempt})
	isHostLost := host.Result != nil && host.Result.Type != state.ResultValue
	if e.Result != nil && e.Result.Type == state.ResultError && !isHostLost { // the function has raised it
		return nil
	}
	for later := range v.Attempts(host.ID().StepID()) {
		if later.Attempt > host.Attempt && later.Workspace == host.Workspace && later.Session != "" {
			return nil // it was placed after the host had exited
		}
	}
	return host
}

// ParentOf returns the execution that called a step or, for the root of a run, the one that called
// the workflow. It returns nil for a run that was started externally.
func ParentOf(v *state.View, id state.StepID) *state.Execution {
	parent := ""
	if s := v.Step(id); s != nil && s.Parent != "" {
		parent = s.Parent
	} else if r := v.Run(id.Run); r != nil {
		parent = r.Parent
	}
	e, ok := state.ParseExecutionID(parent)
	if !ok {
		return nil
	}
	return v.Execution(e)
}

// MaxCallers is the maximum number of callers above a step that a repair reruns.
const MaxCallers = 100
