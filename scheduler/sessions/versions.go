package sessions

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// CheckVersion refuses an agent that is older than the previous release, or that lacks formats
// which the mesh may write.
func (r *OpenSession) CheckVersion(v *state.View) error {
	switch {
	case max(r.Schema, 1) >= v.StoredSchema():
		return nil
	case state.IsUnsupported(r.Schema):
		return r.RefuseUnsupported()
	}
	return core.Refuse(core.CodeUpgradeNeeded,
		"%s runs a version that is too old for this mesh: install version %s or newer there",
		r.NodeName, v.SchemaRelease())
}

// RefuseUnsupported returns the refusal for an agent that is older than the previous release.
func (r *OpenSession) RefuseUnsupported() *core.Error {
	cause := &state.UnsupportedVersionError{Who: r.NodeName, Version: state.DescribeOlderRelease(r.Schema)}
	return core.Refuse(core.CodeUpgradeNeeded, "%v", cause)
}
