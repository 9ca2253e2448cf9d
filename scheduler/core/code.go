package core

import (
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// ServingNode returns the name of a node that has a module in its local code, or "" if none does.
func ServingNode(v *state.View, workspace, module string) string {
	for s := range v.SessionsByWorkspace(workspace) {
		if s.State != state.SessionLost && slices.ContainsFunc(s.Targets, func(t state.DeclaredTarget) bool { return t.Module == module && t.Code == "" }) {
			return s.NodeName
		}
	}
	return ""
}

// codeFor returns the ID of the code that a new attempt of a step runs. An attempt that follows an
// earlier one keeps its code, and a call uses its caller's code if that contains the module
// (../RULES.md 9).
func (d *Decision) codeFor(s *state.Step, workspace string, attempt int) string {
	next := &state.Execution{Run: s.Run, Step: s.Number, Attempt: attempt, Workspace: workspace}
	for earlier := range EarlierAttempts(&d.View, next) {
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

// checkCodeRetained refuses an execution whose deployed version has been removed.
func (d *Decision) checkCodeRetained(e *state.Execution) error {
	code := state.DeployedCode(e.Code)
	if code == "" {
		return nil
	}
	deployment, _ := d.DeploymentByCode(e.Workspace, code)
	if deployment == nil {
		return &Error{Code: CodeNotFound, Message: "the version that the execution ran with was removed", Hint: "rerun it with the current version"}
	}
	return nil
}

// CodeHasModule reports whether the code of an execution contains a module.
func (d *Decision) CodeHasModule(e *state.Execution, module string) bool {
	if e.Code == "" {
		return d.DeploymentByModule(e.Workspace, module) != nil && ServingNode(&d.View, e.Workspace, module) != ""
	}
	_, v := d.DeploymentByCode(e.Workspace, state.DeployedCode(e.Code))
	return v != nil && slices.Contains(v.Modules, module)
}

// formatCodeVersion describes the version of the code that a class needs, such as "7 of shop".
func formatCodeVersion(v *state.View, c state.Class) string {
	if deployment, version := v.DeploymentByCode(c.Workspace, c.Code); version != nil {
		return strconv.Itoa(version.Number) + " of " + deployment.Name
	}
	return c.Code
}

// envFor returns the revision of the variables of a new attempt: that of the attempt that it
// follows, or else that of its caller. A notebook outlives changes, so each of its calls is new work.
func (d *Decision) envFor(e *state.Execution, caller string) int64 {
	if d.Setting(state.SettingEnvRevision, 0) == 0 {
		return 0
	}
	for earlier := range EarlierAttempts(&d.View, e) {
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

// checkEnvRetained returns an error if the variables of an execution are no longer stored.
func (d *Decision) checkEnvRetained(e *state.Execution) error {
	if _, ok := d.Env(e.Workspace, e.EnvRevision); !ok {
		return &Error{Code: CodeNotFound, Message: "the environment variables that the execution ran with are no longer stored", Hint: "rerun it with the current version"}
	}
	return nil
}
