package scheduler

import (
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

const (
	// retainedVersions is the number of versions that a deployment always retains: the current one
	// and five others.
	retainedVersions = 6
	// An older version is retained for failedVersionRetention milliseconds after a durable run has
	// failed with it, for --same-version. That applies to the newest maxFailedVersions, as far as all
	// versions fit in maxVersionsBytes.
	failedVersionRetention = 90 * dayMillis
	maxFailedVersions      = 50
	maxVersionsBytes       = state.MaxEntry / 2
	dayMillis              = 24 * 60 * 60 * 1000
)

// pruneVersions removes the old versions that no unfinished execution or failed durable run needs.
func (d *decision) pruneVersions(deployment *state.Deployment) {
	versions := deployment.Versions
	if len(versions) <= retainedVersions {
		return
	}
	inUse, seen := d.CodeInUse(deployment.Workspace), map[string]bool{}
	var kept []state.DeployedVersion
	bytes, failed := 0, 0
	for _, v := range slices.Backward(versions) {
		failedAt, size := deployment.FailedAt[v.Code], versionSize(&v)
		switch redeployed := seen[v.Code]; {
		case len(kept) < retainedVersions, inUse[v.Code] > 0 && !redeployed:
		case !redeployed && failedAt > 0 && d.now-failedAt < failedVersionRetention+dayMillis && failed < maxFailedVersions && bytes+size <= maxVersionsBytes:
			failed++
		default:
			continue
		}
		kept, seen[v.Code], bytes = append(kept, v), true, bytes+size
	}
	slices.Reverse(kept)
	deployment.Versions, deployment.FailedAt = kept, maps.Clone(deployment.FailedAt)
	maps.DeleteFunc(deployment.FailedAt, func(code string, _ int64) bool { return !seen[code] })
}

// versionSize returns an upper bound on the size of a version in its row.
func versionSize(v *state.DeployedVersion) int {
	const fixed, perFile = 512, 80
	size := fixed + len(v.Environment) + perFile*len(v.Files)
	for _, module := range slices.Concat(v.Imports, v.Modules) {
		size += len(module) + 2
	}
	return size
}

// keepVersionOfFailedRun records the code of a durable run whose last attempt is e, unless it has
// succeeded. The run may be archived by the time of the next deploy.
func (d *decision) keepVersionOfFailedRun(e *state.Execution) {
	if e.Step != 1 || e.Result.Type == state.ResultValue || e.Result.Link != "" || !d.Run(e.Run).Durable {
		return
	}
	code := state.DeployedCode(attemptBeforeStop(&d.View, e).Code)
	old, _ := d.DeploymentByCode(e.Workspace, code)
	if old == nil || old.FailedAt[code] > 0 && d.now-old.FailedAt[code] < dayMillis { // each write makes the nodes check their versions
		return
	}
	bytes := 0
	for i := range old.Versions {
		bytes += versionSize(&old.Versions[i])
	}
	if bytes > maxVersionsBytes { // the result must fit in the same entry
		return
	}
	updated := *old
	updated.FailedAt = map[string]int64{}
	maps.Copy(updated.FailedAt, old.FailedAt)
	updated.FailedAt[code] = d.now
	d.Put(&updated)
}
