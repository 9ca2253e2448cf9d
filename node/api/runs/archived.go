package runs

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// NewRunSummary returns the list entry for a live or archived run.
func NewRunSummary(run archive.Run) apitype.RunSummary {
	return apitype.RunSummary{RunID: run.Run, Parent: run.Parent, Module: run.Module, Target: run.Target, CreatedAt: run.CreatedAt, CompletedAt: base.TimeOrNil(run.CompletedAt),
		Status: OutcomeStatus(run.Outcome), Steps: run.Steps, Arguments: run.Arguments, Error: run.Error, Call: run.Call, RerunAt: run.RerunAt, By: run.By, Schedule: run.Schedule, Labels: run.Labels, WaitedMs: run.Waited,
		UnhandledFailures: run.UnhandledFailures, UnhandledError: run.UnhandledError, Dismissed: run.IsDismissed()}
}

// RunNotFound returns the error for a run that is not visible from a workspace.
func RunNotFound(v *state.View, workspace, id string) error {
	const hint = "finished runs are kept only as long as the retention settings allow, or until they are deleted"
	if p := query.VisiblePack(v, workspace, id); p != nil && p.HasRemoved(id) {
		return &apitype.Error{Code: core.CodeNotFound, Message: "the record of run " + id + " was removed", Hint: hint}
	}
	if v.IsForgotten(id) {
		return &apitype.Error{Code: core.CodeNotFound, Message: "run " + id + " does not exist, or its record was removed", Hint: hint}
	}
	return base.NotFound("run", id)
}
