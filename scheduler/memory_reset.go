package scheduler

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A memory estimate is discarded when the code changes, and on request (RULES.md 10).

// ForgetMemory discards the memory estimate of a task or workflow, including the estimates of its
// queued retries.
type ForgetMemory struct {
	RequestID      string
	Workspace      string
	Module, Target string
}

func (r *ForgetMemory) decide(d *decision) (Answer, error) {
	if known, err := d.previousAnswer(r.RequestID); known != "" || err != nil {
		return Answer{WorkspaceID: known}, err
	}
	if _, err := d.workspace(r.Workspace); err != nil {
		return Answer{}, err
	}
	row := d.Served(r.Workspace, r.Module, r.Target)
	if row.At == 0 {
		e := refuse(CodeNotFound, "%s/%s has not run in this workspace, so it has no memory estimate", r.Module, r.Target)
		e.Hint = "'coflux costs --by task' lists the names"
		return Answer{}, e
	}
	d.resetEstimate(row, "")
	d.storeAnswer(r.RequestID, r.Workspace)
	return Answer{WorkspaceID: r.Workspace}, nil
}

func (d *decision) resetEstimate(row state.Served, version string) {
	row.Peaks, row.Learned = nil, &state.Learned{Version: version, ResetAt: d.now}
	d.Put(&row)
}

func resetAt(target state.Served) int64 {
	if target.Learned == nil {
		return 0
	}
	return target.Learned.ResetAt
}

// forgetOldCode discards the estimates of the targets for which a session is about to declare new
// code. Code that some session already declares is not new, so nodes with different files do not
// keep resetting each other's estimates.
func (d *decision) forgetOldCode(workspace string, targets []state.DeclaredTarget) {
	for _, t := range targets {
		row, version := d.Served(workspace, t.Module, t.Name), cmp.Or(t.Code, t.Files)
		if len(row.Peaks) == 0 || version == "" || row.Learned != nil && row.Learned.Version == version || t.Code != d.CodeFor(workspace, t.Module) {
			continue
		}
		known := false
		for s := range d.SessionsByWorkspace(workspace) {
			known = known || slices.ContainsFunc(s.Targets, func(o state.DeclaredTarget) bool {
				return o.Module == t.Module && o.Name == t.Name && cmp.Or(o.Code, o.Files) == version
			})
		}
		if !known {
			d.resetEstimate(row, version)
		}
	}
}

// ranCurrentCode reports whether an execution's code has not been replaced since it started.
func (d *decision) ranCurrentCode(e *state.Execution) bool {
	if e.Code != d.CodeFor(e.Workspace, e.Module) {
		return false
	}
	s := d.Session(e.Session)
	return e.Code != "" || s == nil || s.FilesOf(e.Class()) == e.Files
}
