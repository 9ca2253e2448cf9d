package core

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A memory estimate is discarded when the code changes, and on request (../RULES.md 10).

// ResetMemoryEstimate discards the memory estimate of a task or workflow, including the estimates
// of its queued retries.
type ResetMemoryEstimate struct {
	RequestID      string
	Workspace      string
	Module, Target string
}

func (r *ResetMemoryEstimate) Decide(d *Decision) (Response, error) {
	if previous, err := d.PreviousResponse(r.RequestID); previous != "" || err != nil {
		return Response{WorkspaceID: previous}, err
	}
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return Response{}, err
	}
	row := d.TargetHistory(r.Workspace, r.Module, r.Target)
	if row.At == 0 {
		e := Refuse(CodeNotFound, "%s/%s has not run in this workspace, so it has no memory estimate", r.Module, r.Target)
		e.Hint = "'coflux costs --by task' lists the names"
		return Response{}, e
	}
	d.resetEstimate(row, "")
	d.StoreResponse(r.RequestID, r.Workspace)
	return Response{WorkspaceID: r.Workspace}, nil
}

func (d *Decision) resetEstimate(row state.TargetHistory, version string) {
	row.Peaks, row.PeakSource = nil, &state.PeakSource{Version: version, ResetAt: d.Now}
	d.Put(&row)
}

func resetAt(target state.TargetHistory) int64 {
	if target.PeakSource == nil {
		return 0
	}
	return target.PeakSource.ResetAt
}

// ResetEstimatesForVersion discards the estimates of the targets in a newly deployed version.
func (d *Decision) ResetEstimatesForVersion(workspace string, version state.DeployedVersion) {
	for _, row := range slices.Collect(d.TargetHistories(workspace)) {
		if len(row.Peaks) > 0 && slices.Contains(version.Modules, row.Module) && !estimatedForVersion(*row, version.Code) {
			d.resetEstimate(*row, version.Code)
		}
	}
}

// resetEstimatesForFiles discards the estimates of the targets for which a session is about to
// declare new local files. Files that some session already declares are not new, so nodes with
// different files do not keep resetting each other's estimates.
func (d *Decision) resetEstimatesForFiles(workspace string, targets []state.DeclaredTarget) {
	for _, t := range targets {
		row := d.TargetHistory(workspace, t.Module, t.Name)
		if len(row.Peaks) == 0 || t.Code != "" || t.Files == "" || estimatedForVersion(row, t.Files) || d.CodeForModule(workspace, t.Module) != "" {
			continue
		}
		known := false
		for s := range d.SessionsByWorkspace(workspace) {
			known = known || s.FilesDigest(t.Class(workspace)) == t.Files
		}
		if !known {
			d.resetEstimate(row, t.Files)
		}
	}
}

func estimatedForVersion(target state.TargetHistory, version string) bool {
	return target.PeakSource != nil && target.PeakSource.Version == version
}

// sentVersionPrefix precedes the digest of sent code in the version of an estimate.
const sentVersionPrefix = "sent "

func estimatedForSentCode(target state.TargetHistory) bool {
	return target.PeakSource != nil && strings.HasPrefix(target.PeakSource.Version, sentVersionPrefix)
}

// ranCurrentCode reports whether an execution's code has not been replaced since it started.
func (d *Decision) ranCurrentCode(e *state.Execution) bool {
	if e.Code != d.CodeForModule(e.Workspace, e.Module) {
		return false
	}
	s := d.Session(e.Session)
	return e.Code != "" || s == nil || s.FilesDigest(e.Class()) == e.Files
}
