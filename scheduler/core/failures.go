package core

import (
	"cmp"
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file stores what must be known about failures after their runs are gone.

const (
	// groupMemory is how long a group is remembered after its latest failure, in milliseconds.
	groupMemory = 90 * DayMillis
	// maxRememberedGroups is the number of groups that a workspace remembers.
	maxRememberedGroups = 1000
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

// RecordFailure records an attempt that has just failed.
func (d *Decision) RecordFailure(e *state.Execution) {
	history := d.TargetHistory(e.Workspace, e.Module, e.Target)
	history.FailingSince = cmp.Or(history.FailingSince, d.Now)
	history.FailedAttempts++
	d.Put(&history)
	origin := OriginOfAttempt(&d.View, e)
	deployment, version := ExecutedVersion(&d.View, origin)
	// Neither a lost node nor the result of another version says anything about the code.
	if version != nil && e.Result.Type != state.ResultAbandoned && !StopOf(e.Result).IsAtBadResult() {
		run := d.Run(e.Run)
		group := NewErrorKey(e.Result, origin).GroupID(run.Module, run.Target)
		d.rememberGroup(group, deployment, version.Number)
	}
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

func (d *Decision) rememberGroup(group string, deployment *state.Deployment, version int) {
	workspace := deployment.Workspace
	versions := RememberedVersions(&d.View, workspace, group)
	if versions.Deployment == deployment.Name && version > versions.Last {
		if rollback := versions.RolledBackIn(&d.View, deployment); versions.Last < rollback && rollback < version {
			versions.Returned = version
		}
	}
	versions.Add(deployment.Name, version)
	row := &state.Request{Kind: state.RequestFailureGroup, Workspace: workspace, ID: group, ExpiresAt: d.Now + groupMemory,
		Result: fmt.Sprintf("%s %d %d %d", versions.Deployment, versions.First, versions.Last, versions.Returned)}
	old := d.Request(row.Kind, workspace, group)
	if old == nil {
		d.makeRoomForGroup(workspace)
	}
	if old == nil || old.Result != row.Result || old.ExpiresAt < row.ExpiresAt-DayMillis {
		d.Put(row)
	}
}

// makeRoomForGroup forgets the group that has been quiet longest, if the workspace is at the limit.
func (d *Decision) makeRoomForGroup(workspace string) {
	var oldest *state.Request
	count := 0
	for row := range d.Requests(state.RequestFailureGroup, workspace) {
		if count++; oldest == nil || row.ExpiresAt < oldest.ExpiresAt {
			oldest = row
		}
	}
	if count >= maxRememberedGroups {
		d.Delete(oldest)
	}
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
