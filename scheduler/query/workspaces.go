package query

import (
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// workspaceNamePattern matches one or more segments separated by slashes.
var workspaceNamePattern = regexp.MustCompile(`^[A-Za-z0-9_-]+(/[A-Za-z0-9_-]+)*$`)

// ValidWorkspace reports whether name is a valid workspace name.
func ValidWorkspace(name string) bool {
	return len(name) <= 200 && workspaceNamePattern.MatchString(name)
}

// Visible returns an execution as seen from a workspace, or nil if it is unknown or belongs to
// another project.
func Visible(v *state.View, workspace, execution string) *state.Execution {
	id, ok := state.ParseExecutionID(execution)
	if !ok {
		return nil
	}
	e := v.Execution(id)
	if e == nil || e.Workspace != workspace && v.Project(e.Workspace) != v.Project(workspace) {
		return nil
	}
	return e
}

// MatchesAnyPattern reports whether one of the patterns matches the name of a workspace.
func MatchesAnyPattern(patterns []string, workspace string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return CoversPattern(pattern, workspace) })
}

// ServeAdvice says how to make a node serve a workspace.
func ServeAdvice(workspace string) string {
	option := "--workspace " + workspace
	if prefix, _, isNested := strings.CutLast(workspace, "/"); isNested {
		option = "--workspace '" + prefix + "/*'"
	}
	return "add " + option + " to a node that has Python, after the --workspace that it already serves"
}

// AllWorkspaces is the pattern that matches all workspaces.
const AllWorkspaces = "*"

// CoversPattern reports whether pattern matches name. If name is itself a pattern, covers reports whether
// pattern matches everything that name does. It compares whole segments.
func CoversPattern(pattern, name string) bool {
	prefix, ok := strings.CutSuffix(pattern, "*")
	return pattern == name || pattern == AllWorkspaces || ok && strings.HasPrefix(name, prefix)
}
