package once

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// This file remembers the other runs that depend on the outcome of a key, so that a late result can
// continue them after they have been archived.

const (
	// maxStoppedRuns is the number of runs that are remembered for one key. Any others stay open failures.
	maxStoppedRuns = 20
	// stoppedRunsMemory is how long they are remembered, in milliseconds.
	stoppedRunsMemory = core.DayMillis
)

// noteStoppedRun records that the run of e has stopped at a key, or stops if that becomes unknown.
func noteStoppedRun(d *core.Decision, e *state.Execution, key string) {
	runs := StoppedRuns(&d.View, e.Workspace, key)
	if len(runs) == maxStoppedRuns || slices.Contains(runs, e.Run) {
		return
	}
	d.Put(&state.Request{
		Kind: state.RequestStoppedRuns, Workspace: e.Workspace, ID: key,
		Result: strings.Join(append(runs, e.Run), " "), ExpiresAt: d.Now + stoppedRunsMemory,
	})
}

// StoppedRuns returns the runs that may have stopped because another call's outcome of a key is unknown.
func StoppedRuns(v *state.View, workspace, key string) []string {
	if row := v.Request(state.RequestStoppedRuns, workspace, key); row != nil {
		return strings.Fields(row.Result)
	}
	return nil
}

// Confirms reports whether the result that a user has given agrees with the real one. None stands for any.
func Confirms(given, real *state.Value) bool {
	if given == nil {
		return false
	}
	return string(given.Data) == "null" || isSameArgument([]state.Value{*given}, []state.Value{*real}, 0)
}
