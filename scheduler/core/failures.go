package core

import (
	"cmp"
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file stores what must be known about failures after their runs are gone.

const (
	// groupMemory is how long a group is remembered after its latest failure, in milliseconds.
	groupMemory = 90 * DayMillis
	// maxRememberedGroups is the number of groups that a workspace remembers.
	maxRememberedGroups = 1000
)

// RecordFailure records an attempt that has just failed.
func (d *Decision) RecordFailure(e *state.Execution) {
	history := d.TargetHistory(e.Workspace, e.Module, e.Target)
	history.FailingSince = cmp.Or(history.FailingSince, d.Now)
	history.FailedAttempts++
	d.Put(&history)
	origin := query.OriginOfAttempt(&d.View, e)
	deployment, version := query.ExecutedVersion(&d.View, origin)
	// Neither a lost node nor the result of another version says anything about the code.
	if version != nil && e.Result.Type != state.ResultAbandoned && !query.StopOf(e.Result).IsAtBadResult() {
		run := d.Run(e.Run)
		group := query.NewErrorKey(e.Result, origin).GroupID(run.Module, run.Target)
		d.rememberGroup(group, deployment, version.Number)
	}
}

func (d *Decision) rememberGroup(group string, deployment *state.Deployment, version int) {
	workspace := deployment.Workspace
	versions := query.RememberedVersions(&d.View, workspace, group)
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
