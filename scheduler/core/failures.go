package core

import (
	"cmp"
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// This file stores what must be known about failures after their runs are gone. It uses only rows and
// fields that older versions preserve, so a failure never rules out a downgrade.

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
}

// Add includes a version, unless it is zero. One of another deployment replaces the others.
func (g *GroupVersions) Add(deployment string, version int) {
	switch deployment {
	case "":
	case g.Deployment:
		g.First, g.Last = min(g.First, version), max(g.Last, version)
	default:
		*g = GroupVersions{deployment, version, version}
	}
}

// RememberedVersions returns the versions of a group, which are zero if it is not remembered.
func RememberedVersions(v *state.View, workspace, group string) (g GroupVersions) {
	if row := v.Request(state.RequestFailureGroup, workspace, group); row != nil {
		_, _ = fmt.Sscan(row.Result, &g.Deployment, &g.First, &g.Last) // only rememberGroup writes it
	}
	return g
}

// RecordFailure records an attempt that has just failed.
func (d *Decision) RecordFailure(e *state.Execution) {
	history := d.TargetHistory(e.Workspace, e.Module, e.Target)
	history.FailingSince = cmp.Or(history.FailingSince, d.Now)
	history.FailedAttempts++
	d.Put(&history)
	origin := OriginOfAttempt(&d.View, e)
	if deployment, version := ExecutedVersion(&d.View, origin); version != nil {
		run := d.Run(e.Run)
		group := NewErrorKey(e.Result, origin).GroupID(run.Module, run.Target)
		d.rememberGroup(e.Workspace, group, deployment.Name, version.Number)
	}
}

func (d *Decision) rememberGroup(workspace, group, deployment string, version int) {
	versions := RememberedVersions(&d.View, workspace, group)
	versions.Add(deployment, version)
	row := &state.Request{Kind: state.RequestFailureGroup, Workspace: workspace, ID: group, ExpiresAt: d.Now + groupMemory,
		Result: fmt.Sprintf("%s %d %d", versions.Deployment, versions.First, versions.Last)}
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
