package deploy

import (
	"context"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
)

// digestTimeout limits how long the comparison with bad versions delays a deploy or a rollback.
const digestTimeout = time.Minute

// codeDigests returns the digests that a new version needs: its own if the deployment has bad versions, and
// those of the versions that it makes bad. It omits code that it cannot import, whose functions then count as
// changed.
func codeDigests(ctx context.Context, s *base.Service, v *state.View, q *deployments.Deploy) (all []state.CodeDigests) {
	d := v.Deployment(q.Workspace, q.Name)
	if d == nil {
		return nil
	}
	bad := deployments.NewBadVersions(v, d, q.From)
	if len(bad)+len(d.BadVersions) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, digestTimeout)
	defer cancel()
	versions := []*state.DeployedVersion{{BlobKey: q.BlobKey, Imports: q.Imports, Environment: q.Environment}}
	for _, b := range slices.Backward(bad[max(len(bad)-deployments.MaxComparedBadVersions, 0):]) {
		_, version := v.DeploymentByCode(q.Workspace, b.Code)
		if version != nil && !slices.Contains(versions, version) {
			versions = append(versions, version)
		}
	}
	for _, version := range versions {
		digests, err := s.Modules.CodeDigests(ctx, q.Workspace, codeOf(d, version))
		if err != nil {
			s.Logger.Warn("failed to hash the functions of a version", "code", digests.Code, "error", err)
			continue
		}
		all = append(all, digests)
	}
	return all
}

func codeOf(d *state.Deployment, version *state.DeployedVersion) apitype.DeploymentCode {
	return apitype.DeploymentCode{
		Deployment:  d.Name,
		Bundle:      version.BlobKey,
		Imports:     version.Imports,
		Environment: version.Environment,
	}
}
