package query

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
)

// GroupVersions has the oldest and the newest version that have had the error of a group.
type GroupVersions struct {
	Deployment  string
	First, Last int
	// Returned is the version with which it last came back after a rollback had ended it, or 0.
	Returned int
}

// Add includes a version, unless it is zero. One of another deployment replaces the others.
func (g *GroupVersions) Add(deployment string, version int) {
	switch deployment {
	case "":
	case g.Deployment:
		g.First, g.Last = min(g.First, version), max(g.Last, version)
	default:
		*g = GroupVersions{Deployment: deployment, First: version, Last: version}
	}
}

// RememberedVersions returns the versions of a group, which are zero if it is not remembered.
func RememberedVersions(v *state.View, workspace, group string) GroupVersions {
	if row := v.Request(state.RequestFailureGroup, workspace, group); row != nil {
		return parseGroupVersions(row)
	}
	return GroupVersions{}
}

func parseGroupVersions(row *state.Request) (g GroupVersions) {
	_, _ = fmt.Sscan(row.Result, &g.Deployment, &g.First, &g.Last, &g.Returned) // only rememberGroup writes it
	return g
}

// BeganEndedError reports whether an error has begun in a version, and the current code has not had it.
func BeganEndedError(v *state.View, deployment *state.Deployment, number int) bool {
	hasCurrentCode := map[int]bool{}
	for version := range v.VersionsWithCode(deployment, deployment.Current().Code) {
		hasCurrentCode[version.Number] = true
	}
	for row := range v.Requests(state.RequestFailureGroup, deployment.Workspace) {
		g := parseGroupVersions(row)
		if g.Deployment == deployment.Name && (g.First == number || g.Returned == number) && !hasCurrentCode[g.Last] {
			return true
		}
	}
	return false
}

// Began returns the version with which the error began, or last returned.
func (g GroupVersions) Began() int { return max(g.First, g.Returned) }

// RolledBackIn returns the newest version of a deployment that has restored code from before the error
// began, or 0.
func (g GroupVersions) RolledBackIn(v *state.View, deployment *state.Deployment) int {
	for version := range v.Versions(deployment) {
		if version.Number <= g.Began() {
			break
		}
		if version.From != 0 && version.From < g.Began() {
			return version.Number
		}
	}
	return 0
}

// FailureInBatch returns the failure of an item in its batch as if it were an attempt before e, or nil
// if e does not retry such a failure.
func FailureInBatch(e *state.Execution) *state.Execution {
	if e.BatchFailure == nil {
		return nil
	}
	return &state.Execution{Run: e.Run, Step: e.Step, Workspace: e.Workspace, Module: e.Module, Target: e.Target, Type: e.Type,
		Code: e.BatchFailure.Code, Result: &e.BatchFailure.Result, AssignedAt: e.CreatedAt, CompletedAt: e.CreatedAt}
}

// IsResumed reports whether a finished attempt was lost, and is continued without using a retry.
func IsResumed(v *state.View, e *state.Execution) bool {
	return e.IsRetried() && e.Result.Lost() && v.Step(e.ID().StepID()).Durable
}

// ErrorKey identifies the failures of a workflow that form a group. Archive files store it.
type ErrorKey struct {
	// Type is the name of the exception, or else of the result type.
	Type string `json:"type"`
	// Task has raised the error, or is "" for the workflow itself.
	Task string `json:"task,omitempty"`
	// Statement is a hash of the code that has raised it, which survives edits of other lines.
	Statement uint64 `json:"statement,omitempty"`
	// Difference is the SharedDifferenceID at which a strict run has stopped, or "".
	Difference string `json:"difference,omitempty"`
}

// NewErrorKey returns the key of a failure that the execution origin has raised. origin may be nil.
func NewErrorKey(result *state.Result, origin *state.Execution) ErrorKey {
	key, err := ErrorKey{Type: result.Type.String()}, result.Error
	if origin != nil && origin.Step > 1 {
		key.Task, err = origin.Target, cmp.Or(origin.Result.Error, err)
	}
	if err == nil {
		return key
	}
	if key.Difference = StopOf(result).Shared; err.Type != "internal" {
		key.Type = err.Type[strings.LastIndexByte(err.Type, '.')+1:]
	}
	if frame := RaisingFrame(err); frame != nil {
		key.Statement = xxhash.Sum64String(frame.Name + " " + strings.TrimSpace(frame.Code))
	}
	return key
}

// RaisingFrame returns the innermost frame of an error, or nil if it has none.
func RaisingFrame(err *state.Error) *state.Frame {
	for i := range slices.Backward(err.Frames) {
		if err.Frames[i].File != "" {
			return &err.Frames[i]
		}
	}
	return nil
}

// GroupID identifies the group in a workflow. It is the same on all nodes.
func (k ErrorKey) GroupID(module, workflow string) string {
	return fmt.Sprintf("F%010x", xxhash.Sum64(fmt.Appendln(nil, module, workflow, k.Type+k.Difference, k.Task, k.Statement))>>24)
}
