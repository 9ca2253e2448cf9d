package deployments

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// PutDeployment writes a deployment with only its current version. The others get their own rows.
func PutDeployment(d *core.Decision, deployment *state.Deployment) {
	for i := range len(deployment.Versions) - 1 {
		PutOldVersion(d, deployment, &deployment.Versions[i])
	}
	row, current := *deployment, *deployment.Current()
	row.Versions, row.FailedAt = []state.DeployedVersion{current}, nil
	if at := deployment.FailedAt[current.Code]; at > 0 {
		row.FailedAt = map[string]int64{current.Code: at}
	}
	d.Put(&row)
}

// PutOldVersion copies a version from the row of its deployment.
func PutOldVersion(d *core.Decision, deployment *state.Deployment, version *state.DeployedVersion) {
	row := &state.OldVersion{Workspace: deployment.Workspace, Deployment: deployment.Name, Version: *version, FailedAt: deployment.FailedAt[version.Code]}
	if copied := d.OldVersion(deployment, version.Number); copied != nil {
		if row.Targets = copied.Targets; state.Equal(row, copied) {
			return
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
}
