package settings

import "github.com/coflux-mesh/coflux/scheduler/core"

// ResetMemoryEstimate discards the memory estimate of a task or workflow, including the estimates
// of its queued retries.
type ResetMemoryEstimate struct {
	RequestID      string
	Workspace      string
	Module, Target string
}

func (r *ResetMemoryEstimate) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	if previous, err := d.PreviousResponse(r.RequestID); previous != "" || err != nil {
		return core.WorkspaceResponse{WorkspaceID: previous}, err
	}
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return core.WorkspaceResponse{}, err
	}
	row := d.TargetHistory(r.Workspace, r.Module, r.Target)
	if row.At == 0 {
		e := core.Refuse(core.CodeNotFound, "%s/%s has not run in this workspace, so it has no memory estimate", r.Module, r.Target)
		e.Hint = "'coflux costs --by task' lists the names"
		return core.WorkspaceResponse{}, e
	}
	d.ResetEstimate(row, "")
	d.StoreResponse(r.RequestID, r.Workspace)
	return core.WorkspaceResponse{WorkspaceID: r.Workspace}, nil
}
