package core

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// codeFor returns the ID of the code that a new attempt of a step runs. An attempt that follows an
// earlier one keeps its code, and a call uses its caller's code if that contains the module
// (../RULES.md 9).
func (d *Decision) codeFor(s *state.Step, workspace string, attempt int) string {
	next := &state.Execution{Run: s.Run, Step: s.Number, Attempt: attempt, Workspace: workspace}
	for earlier := range query.EarlierAttempts(&d.View, next) {
		return earlier.Code
	}
	if s.Sent != nil {
		return s.Sent.ID
	}
	caller := s.Parent
	if caller == "" {
		caller = d.Run(s.Run).Parent
	}
	id, hasCaller := state.ParseExecutionID(caller)
	if parent := d.Execution(id); hasCaller && parent != nil && parent.Workspace == workspace && d.CodeHasModule(parent, s.Module) {
		return state.DeployedCode(parent.Code)
	}
	return d.CodeForModule(workspace, s.Module)
}

// CodeHasModule reports whether the code of an execution contains a module.
func (d *Decision) CodeHasModule(e *state.Execution, module string) bool {
	if e.Code == "" {
		return d.DeploymentByModule(e.Workspace, module) != nil && query.ServingNode(&d.View, e.Workspace, module) != ""
	}
	_, v := d.DeploymentByCode(e.Workspace, state.DeployedCode(e.Code))
	return v != nil && slices.Contains(v.Modules, module)
}

// envFor returns the revision of the variables of a new attempt: that of the attempt that it
// follows, or else that of its caller. A notebook outlives changes, so each of its calls is new work.
func (d *Decision) envFor(e *state.Execution, caller string) int64 {
	if d.Setting(state.SettingEnvRevision, 0) == 0 {
		return 0
	}
	for earlier := range query.EarlierAttempts(&d.View, e) {
		if earlier.Workspace == e.Workspace && !celeryMayHaveBadEnv(&d.View, earlier) {
			return earlier.EnvRevision
		}
		break
	}
	if id, ok := state.ParseExecutionID(caller); ok {
		if parent := d.Execution(id); parent != nil && parent.Workspace == e.Workspace && parent.Session != state.ClientSession {
			return parent.EnvRevision
		}
	}
	return d.EnvRevision(e.Workspace)
}

// Nodes started with --repo load modules from local files, which may differ between nodes during a
// rolling update (../RULES.md 9).

// preferredFiles returns the digest of the preferred files for a new attempt: the files of the
// previous attempt, or else the files from which the caller's node runs the target. It returns ""
// if they are unknown or the code was deployed.
func (d *Decision) preferredFiles(e *state.Execution, s *state.Step) string {
	if e.Code != "" {
		return ""
	}
	for earlier := range query.EarlierAttempts(&d.View, e) {
		return earlier.Files
	}
	id, hasCaller := state.ParseExecutionID(cmp.Or(s.Parent, d.Run(s.Run).Parent))
	parent := d.Execution(id)
	if !hasCaller || parent == nil || parent.Files == "" {
		return ""
	}
	session := d.Session(parent.Session)
	if session == nil {
		return ""
	}
	files := session.FilesDigest(e.Class())
	if files == session.FilesDigest(parent.Class()) {
		return parent.Files // the node may have newer files than the parent's process
	}
	return files
}

// UseCurrentCode assigns the current code and environment variables to an execution that starts new
// work. Sent code does not change, but it gets the current packages of its deployment.
func (d *Decision) UseCurrentCode(e *state.Execution) {
	e.Code, e.EnvRevision = query.CurrentCode(&d.View, e), d.EnvRevision(e.Workspace)
	if !state.IsSent(e.Code) {
		e.Files = ""
	}
}

// importAllowance is how long, in milliseconds, a clean-up may wait for the import of its code
// before its time limit starts.
const importAllowance = 10 * 60 * 1000

// CleanupDeadline returns the deadline of a clean-up that is requested now.
func (d *Decision) CleanupDeadline(e *state.Execution) int64 {
	if e.Session == "" && len(query.CapableSessions(&d.View, e)) == 0 &&
		(d.IsOldCode(e.Workspace, state.DeployedCode(e.Code)) || len(query.InstallingWorkers(&d.View, e.Class())) > 0) {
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

// codeHashOf returns Execution.CodeHash for the workflow of a run that has just ended.
func (d *Decision) codeHashOf(e *state.Execution) string {
	if e.Session == "" && e.Result.Type != state.ResultCached {
		return ""
	}
	s := d.Session(e.Session)
	switch {
	case s != nil && e.Files != s.FilesDigest(e.Class()): // the node has reloaded its files since the start
		return state.MixedCode
	case s != nil:
		return s.CodeHash(e.Class())
	case e.Code != d.CodeForModule(e.Workspace, e.Module):
		return ""
	}
	return query.CurrentCodeHash(&d.View, e.Workspace, e.Module, e.Target)
}
