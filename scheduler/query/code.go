package query

import (
	"cmp"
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

// formatCodeVersion describes the version of the code that a class needs, such as "7 of shop".
func formatCodeVersion(v *state.View, c state.Class) string {
	if deployment, version := v.DeploymentByCode(c.Workspace, c.Code); version != nil {
		return strconv.Itoa(version.Number) + " of " + deployment.Name
	}
	return c.Code
}

// Agents import old code only once it has queued executions, and may declare only the targets of
// those (../RULES.md 9). So the sessions do not show what such code contains.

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

// ExecutedVersion returns the version that e ran and its deployment, or nil if e has no deployed
// code or the version is no longer retained. A rollback creates a version with the code ID of an
// earlier one, so versions that were deployed after e started do not count.
func ExecutedVersion(v *state.View, e *state.Execution) (*state.Deployment, *state.DeployedVersion) {
	code := state.DeployedCode(e.Code)
	if code == "" {
		return nil, nil
	}
	deployment, newest := v.DeploymentByCode(e.Workspace, code)
	started := cmp.Or(e.AssignedAt, e.CompletedAt) // a cache hit is never assigned
	if deployment == nil || started == 0 {
		return deployment, newest
	}
	for version := range v.VersionsWithCode(deployment, code) {
		if version.At <= started {
			return deployment, version
		}
	}
	return nil, nil
}

// CurrentCodeHash returns the hash of the code with which a new run of a workflow would start, or "" if
// it is unknown.
func CurrentCodeHash(v *state.View, workspace, module, target string) string {
	class := state.Class{
		Workspace: workspace, Module: module, Target: target, Type: state.TypeWorkflow,
		Code: v.CodeForModule(workspace, module),
	}
	var newest *state.Session
	hash := ""
	for s := range v.SessionsByWorkspace(workspace) {
		isNewer := newest == nil || s.OpenedAt > newest.OpenedAt
		if declared := s.CodeHash(class); declared != "" && s.State != state.SessionLost && isNewer {
			newest = s
			hash = declared
		}
	}
	return hash
}

// RecordFiles records the files from which s runs e, and whether the run started with different
// files.
func RecordFiles(e *state.Execution, s *state.Session) {
	if files := s.FilesDigest(e.Class()); files != "" {
		e.Files, e.FilesDiffer = files, e.Files != "" && e.Files != files
	}
}

func CurrentCode(v *state.View, e *state.Execution) string {
	if state.IsSent(e.Code) {
		return withCurrentPackages(v, e.Workspace, e.Code)
	}
	return v.CodeForModule(e.Workspace, e.Module)
}
