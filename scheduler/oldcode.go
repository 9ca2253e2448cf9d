package scheduler

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Agents import old code only once it has queued executions, and may declare only the targets of
// those (RULES.md 9). So the sessions do not show what such code contains.

// importAllowance is how long, in milliseconds, a clean-up may wait for the import of old code
// before its time limit starts.
const importAllowance = 10 * 60 * 1000

// cleanupDeadline returns the deadline of a clean-up that is requested now.
func (d *decision) cleanupDeadline(e *state.Execution) int64 {
	if e.Session == "" && d.IsOldCode(e.Workspace, state.DeployedCode(e.Code)) && len(capableSessions(&d.View, e)) == 0 {
		return d.now + e.CleanupTimeout + importAllowance
	}
	return d.now + e.CleanupTimeout
}

// endImportAllowance starts the time limit of a clean-up that has waited for an import. e is a copy
// that the caller writes.
func (d *decision) endImportAllowance(e *state.Execution) {
	if deadline := d.now + e.CleanupTimeout; e.Interruption != nil && e.CleanupTimeout > 0 && e.Interruption.Deadline > deadline {
		e.Interruption = new(*e.Interruption)
		e.Interruption.Deadline = deadline
	}
}

// oldCodeHasTarget reports whether the old code of e has a target. ok is false if the module is not
// one of its own.
func oldCodeHasTarget(v *state.View, e *state.Execution, module, name string) (has, ok bool) {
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

// oldCodeNote ends the reason why a class of old code waits. The state does not show whether its
// import has failed.
const oldCodeNote = ". Nodes import an old version when a run needs it, and 'coflux deployments' shows whether that has failed"

// withMoveAdvice adds the command that takes the run of e off its code, if it waits for old code.
func withMoveAdvice(v *state.View, e *state.Execution, reason string) string {
	if !strings.Contains(reason, oldCodeNote) {
		return reason
	}
	command := "rerun " + e.Run
	if m := NewMover(v); m.IsOutdated(e) && m.obstacle(e) == nil {
		command = "move --queued " + e.Run
	} else if e.Step == 1 && v.Run(e.Run).Durable {
		command = "move " + e.Run
	}
	return strings.Replace(reason, oldCodeNote, oldCodeNote+". If so, 'coflux runs "+command+"' uses the current version", 1)
}
