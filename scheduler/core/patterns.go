package core

import (
	"slices"
	"strings"
)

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
