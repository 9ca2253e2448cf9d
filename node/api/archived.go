package api

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler"
)

// summaryOf returns the list entry for a live or archived run.
func summaryOf(p archive.Run) apitype.RunSummary {
	return apitype.RunSummary{RunID: p.Run, Parent: p.Parent, Module: p.Module, Target: p.Target, CreatedAt: p.CreatedAt, CompletedAt: timeOrNil(p.CompletedAt),
		Status: statusOf(p.Outcome), Steps: p.Steps, Arguments: p.Arguments, Error: p.Error, Call: p.Call, RerunAt: p.RerunAt, By: p.By, Schedule: p.Schedule, Labels: p.Labels, WaitedMs: p.Waited}
}

// runNotFound returns the error for a run that is not visible from a workspace.
func runNotFound(v *state.View, workspace, id string) error {
	if p := scheduler.VisiblePack(v, workspace, id); p != nil && p.HasRemoved(id) {
		return &apitype.Error{Code: scheduler.CodeNotFound, Message: "the record of run " + id + " was removed",
			Hint: "finished runs are kept only as long as the retention settings allow"}
	}
	return notFound("run", id)
}
