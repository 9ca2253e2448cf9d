package core

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// ExecutedVersion returns the version that e ran and its deployment, or nil if e has no deployed
// code or the version is no longer retained. A rollback creates a version with the code ID of an
// earlier one, so versions that were deployed after e started do not count.
func ExecutedVersion(v *state.View, e *state.Execution) (*state.Deployment, *state.DeployedVersion) {
	code := state.DeployedCode(e.Code)
	if code == "" {
		return nil, nil
	}
	deployment, newest := v.DeploymentByCode(e.Workspace, code)
	started := cmp.Or(e.AssignedAt, e.CompletedAt) // a cache hit is never assigned
	if deployment == nil || started == 0 {
		return deployment, newest
	}
	for version := range v.VersionsWithCode(deployment, code) {
		if version.At <= started {
			return deployment, version
		}
	}
	return nil, nil
}
