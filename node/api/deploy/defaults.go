package deploy

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
)

// defaultsNotes returns a note if the current version of a deployment has the old defaults, as after a
// rollback, or has just replaced one that had them. Otherwise it returns nil.
func defaultsNotes(before, after *state.View, q *deployments.Deploy) *[]string {
	hasOldDefaults := func(v *state.View) bool {
		d := v.Deployment(q.Workspace, q.Name)
		return d != nil && v.HasOldDefaults(d)
	}
	const manual = " 'coflux docs upgrading' lists the differences"
	switch {
	case hasOldDefaults(after):
		const note = "this version keeps the defaults of version 0.6.0, with which a replay may repeat an effect."
		return &[]string{note + manual}
	case hasOldDefaults(before):
		return &[]string{"new runs now have the defaults of version 0.7.0, and caches start empty." + manual}
	}
	return nil
}
