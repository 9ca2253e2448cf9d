package core

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Agents import old code only once it has queued executions, and may declare only the targets of
// those (../RULES.md 9). So the sessions do not show what such code contains.

// importAllowance is how long, in milliseconds, a clean-up may wait for the import of its code
// before its time limit starts.
const importAllowance = 10 * 60 * 1000

// cleanupDeadline returns the deadline of a clean-up that is requested now.
func (d *Decision) cleanupDeadline(e *state.Execution) int64 {
	if e.Session == "" && len(CapableSessions(&d.View, e)) == 0 &&
		(d.IsOldCode(e.Workspace, state.DeployedCode(e.Code)) || len(InstallingWorkers(&d.View, e.Class())) > 0) {
		return d.Now + e.CleanupTimeout + importAllowance
	}
	return d.Now + e.CleanupTimeout
}

// EndImportAllowance starts the time limit of a clean-up that has waited for an import. e is a copy
// that the caller writes.
func (d *Decision) EndImportAllowance(e *state.Execution) {
	if deadline := d.Now + e.CleanupTimeout; e.Interruption != nil && e.CleanupTimeout > 0 && e.Interruption.Deadline > deadline {
		e.Interruption = new(*e.Interruption)
		e.Interruption.Deadline = deadline
	}
}

// OldCodeNote ends the reason why a class of old code waits. The state does not show whether its
// import has failed.
const OldCodeNote = ". Nodes import an old version when a run needs it, and 'coflux deployments' shows whether that has failed"

// OldCodeHasTarget reports whether the old code of e has a target. ok is false if the module is not
// one of its own.
func OldCodeHasTarget(v *state.View, e *state.Execution, module, name string) (has, ok bool) {
	deployment, version := v.DeploymentByCode(e.Workspace, e.Code)
	if version == nil || !slices.Contains(version.Modules, module) {
		return false, false
	}
	if row := v.OldVersion(deployment, version.Number); row != nil && len(row.Targets) > 0 {
		return slices.Contains(row.Targets, state.TargetHash(module, name)), true
	}
	for s := range v.SessionsByWorkspace(e.Workspace) { // it predates that record, so the current code is the best evidence
		has = has || slices.ContainsFunc(s.Targets, func(t state.DeclaredTarget) bool {
			return t.Module == module && t.Name == name && (t.Code == e.Code || t.Code == deployment.Current().Code)
		})
	}
	return has, true
}
