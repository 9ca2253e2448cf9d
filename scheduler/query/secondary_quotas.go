package query

import (
	"iter"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// MaxSecondaryRows is what a secondary workspace may still hold of a mesh's quota that is half full.
const MaxSecondaryRows = 1000

// IsSecondary reports whether a workspace must leave the quotas of the mesh to others. That is one that nodes
// serve only after their first. While it has no session, it is one that has a base.
func IsSecondary(v *state.View, workspace string) bool {
	w := v.Workspace(workspace)
	isSecondary := w != nil && w.Base != ""
	for s := range v.SessionsByWorkspace(workspace) {
		switch {
		case s.IsSecondary():
			isSecondary = true
		case s.State != state.SessionLost && !strings.HasPrefix(s.Node, state.WorkerPrefix):
			return false
		}
	}
	return isSecondary
}

// ExceedsSecondaryShare reports whether a workspace must not add to its rows, which count toward a quota of the mesh.
func ExceedsSecondaryShare[R any](v *state.View, workspace string, used, quota int64, rows iter.Seq[R]) bool {
	if quota == 0 || used <= quota/2 || !IsSecondary(v, workspace) {
		return false
	}
	n := 0
	for range rows {
		if n++; n >= MaxSecondaryRows {
			return true
		}
	}
	return false
}
