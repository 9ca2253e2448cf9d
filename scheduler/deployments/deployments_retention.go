package deployments

import (
	"maps"
	"slices"
	"sync"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// RetainedVersions is the number of versions that a deployment always retains: the current one
	// and five others.
	RetainedVersions = 6
	// An older version is retained for FailedVersionRetention milliseconds after a durable run has
	// failed with it, for --same-version.
	FailedVersionRetention = 90 * core.DayMillis
)

// pruneVersions removes the old versions that no unfinished execution or failed durable run needs.
func pruneVersions(d *core.Decision, deployment *state.Deployment) {
	const maxDeletedRows = 1000 // the next deploy continues
	inUse := sync.OnceValue(func() map[string]int { return d.CodeInUse(deployment.Workspace) })
	var inline []state.DeployedVersion
	seen, failures := map[string]bool{}, map[string]int64{}
	var kept, deleted int
	for v := range d.Versions(deployment) {
		row, failedAt := d.OldVersion(deployment, v.Number), deployment.FailedAt[v.Code]
		if row != nil {
			failedAt = max(failedAt, row.FailedAt)
		}
		if failedAt > failures[v.Code] {
			failures[v.Code] = failedAt // a rollback inherits it
		}
		switch redeployed := seen[v.Code]; {
		case kept < RetainedVersions, !redeployed && inUse()[v.Code] > 0:
		case !redeployed && failedAt > 0 && d.Now-failedAt < FailedVersionRetention+core.DayMillis:
		default:
			if deleted++; row != nil && deleted <= maxDeletedRows {
				d.Delete(row)
			}
			continue
		}
		kept, seen[v.Code] = kept+1, true
		if v.Number >= deployment.Versions[0].Number {
			inline = append(inline, *v)
		}
	}
	slices.Reverse(inline)
	maps.DeleteFunc(failures, func(code string, _ int64) bool { return !seen[code] })
	deployment.Versions, deployment.FailedAt = inline, failures
}

// KeepVersionOfFailedRun records the code of a durable run whose last attempt is e, unless it has
// succeeded. The run may be archived by the time of the next deploy.
func KeepVersionOfFailedRun(d *core.Decision, e *state.Execution) {
	if e.Step != 1 || e.Result.Type == state.ResultValue || e.Result.Link != "" || !d.Run(e.Run).Durable {
		return
	}
	code := state.DeployedCode(query.AttemptBeforeStop(&d.View, e).Code)
	old, version := d.DeploymentByCode(e.Workspace, code)
	if old == nil || old.FailedAt[code] > 0 && d.Now-old.FailedAt[code] < core.DayMillis { // the rows are large
		return
	}
	if version.Number < old.Versions[0].Number {
		if row := *d.OldVersion(old, version.Number); row.FailedAt == 0 || d.Now-row.FailedAt >= core.DayMillis {
			row.FailedAt = d.Now
			d.Put(&row)
		}
		return
	}
	updated := *old
	updated.FailedAt = map[string]int64{}
	maps.Copy(updated.FailedAt, old.FailedAt)
	updated.FailedAt[code] = d.Now
	d.Put(&updated)
}
