package deployments

import (
	"errors"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Releases up to 0.4.0 keep all versions in the row of their deployment. So does this one while the
// mesh can still be downgraded, until that row is full.

// putDeployment writes a deployment. If the schema allows it, the old versions get their own rows.
func putDeployment(d *core.Decision, deployment *state.Deployment) {
	if !state.FeatureOldVersions.Committed(&d.View) {
		d.Put(deployment)
		return
	}
	for i := range len(deployment.Versions) - 1 {
		putOldVersion(d, deployment, &deployment.Versions[i])
	}
	row, current := *deployment, *deployment.Current()
	row.Versions, row.FailedAt = []state.DeployedVersion{current}, nil
	if at := deployment.FailedAt[current.Code]; at > 0 {
		row.FailedAt = map[string]int64{current.Code: at}
	}
	d.Put(&row)
}

// putOldVersion copies a version from the row of its deployment, and reports whether that has
// changed anything.
func putOldVersion(d *core.Decision, deployment *state.Deployment, version *state.DeployedVersion) bool {
	row := &state.OldVersion{Workspace: deployment.Workspace, Deployment: deployment.Name, Version: *version, FailedAt: deployment.FailedAt[version.Code]}
	if copied := d.OldVersion(deployment, version.Number); copied != nil {
		if row.Targets = copied.Targets; state.Equal(row, copied) {
			return false
		}
	}
	for s := range d.SessionsByWorkspace(deployment.Workspace) {
		if len(row.Targets) > 0 {
			break
		}
		for _, t := range s.Targets {
			if t.Code == version.Code && !t.Partial {
				row.Targets = append(row.Targets, state.TargetHash(t.Module, t.Name))
			}
		}
	}
	d.Put(row)
	return true
}

// DeploymentRequest is a request that rewrites the rows of a workspace's deployments.
type DeploymentRequest interface{ DeploymentWorkspace() string }

func (r *Deploy) DeploymentWorkspace() string       { return r.Workspace }
func (r *RedefineCode) DeploymentWorkspace() string { return r.Workspace }

// CopyVersions handles a DeploymentRequest that was too large. Moving the versions out of a full row
// takes more than one entry, so they are copied first. It returns state.ErrBatchFull if the request
// should be decided again in the next batch, and otherwise its refusal.
func CopyVersions(b *core.Batch, workspace string, tooLarge error) error {
	v, result := b.Scratch.View(), tooLarge
	for _, deployment := range slices.Collect(v.Deployments(workspace)) {
		if inlineBytes(deployment) < state.BatchBytes && !state.FeatureOldVersions.Committed(v) {
			continue // it is not the cause, so the mesh stays able to downgrade
		}
		for i := range deployment.Versions {
			changed := false
			err := b.Try(func(d *core.Decision) error {
				changed = putOldVersion(d, deployment, &deployment.Versions[i])
				return nil
			})
			if refusal, ok := errors.AsType[*core.Error](err); ok {
				refusal.Hint += ". Or free old versions of " + deployment.Name + " with 'coflux runs move'"
			}
			if err != nil {
				return err
			}
			if changed {
				result = state.ErrBatchFull
			}
		}
	}
	return result
}

// inlineBytes returns an upper bound on the size of the versions in the row of a deployment.
func inlineBytes(deployment *state.Deployment) (bytes int) {
	for i := range deployment.Versions {
		bytes += versionSize(&deployment.Versions[i])
	}
	return bytes
}

// versionSize returns an upper bound on the size of a version in its row.
func versionSize(v *state.DeployedVersion) int {
	const fixed, perFile, perHash = 512, 80, 5
	size := fixed + len(v.Environment) + perFile*len(v.Files) + perHash*len(v.Parameters)
	for _, module := range slices.Concat(v.Imports, v.Modules) {
		size += len(module) + 2
	}
	return size
}
