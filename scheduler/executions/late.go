package executions

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file limits what a lost contact leaves unknown about a call with once= or restart=False. See
// node/RULES.md 20 and 21.

// acceptLate handles a value from an attempt that must not repeat, and that the leader has already
// abandoned or cancelled. It reports false for any other report.
func (r *ReportResult) acceptLate(d *core.Decision) (isLate bool, err error) {
	id, ok := state.ParseExecutionID(r.Execution)
	hasValue := r.Result.Type == state.ResultValue && r.Result.Value != nil && r.Continue == nil && !r.AfterSIGTERM
	hasNoEffect := r.Result.Type == state.ResultAbandoned && r.Raised == state.ErrorWithoutEffect
	if !ok || (!hasValue && !hasNoEffect) {
		return false, nil
	}
	e := d.Execution(id)
	if e == nil {
		err := d.RequireUnpacked(d.RunWorkspace(id.Run), id.Run)
		return err != nil, err
	}
	if (!e.Once && !query.FactsOf(e).Claimed) || !r.isFromNodeOf(d, e) || d.Archived(e.Workspace) {
		return false, nil
	}
	if s := d.Session(e.Session); e.Result == nil && s != nil && s.State == state.SessionLost { // before its sweep
		d.EndLease(e, s.Reason)
		e = d.Execution(id)
	}
	if e.Result == nil || (e.Result.Type != state.ResultAbandoned && e.Result.Type != state.ResultCancelled) {
		return false, nil
	}
	// Its streams, its writes to variables and its clean-up have ended without it.
	usesVariables := e.Step == 1 && len(d.RunLocks(e)) > 0
	if query.HasOpenedStream(&d.View, e) || usesVariables || e.Interruption != nil {
		return false, nil
	}
	if hasNoEffect {
		return true, d.Hooks.AcceptLateResult(d, e, nil)
	}
	value, err := d.Resolve(e.Workspace, *r.Result.Value)
	if err != nil {
		return true, err
	}
	return true, d.Hooks.AcceptLateResult(d, e, &value)
}

// isFromNodeOf reports whether the sender is the session of e, or a later one of the same agent.
func (r *ReportResult) isFromNodeOf(d *core.Decision, e *state.Execution) bool {
	s := d.Session(r.Session)
	return r.Session == e.Session || (s != nil && s.Node == e.Node && s.Workspace == e.Workspace)
}
