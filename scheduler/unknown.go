package scheduler

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Unknown is a placeholder for a request from a newer version. It is always refused. What describes
// the feature that the request uses.
type Unknown struct {
	What, Release string
	Schema        int
}

func (r *Unknown) Decide(d *core.Decision) (core.Response, error) {
	outdated := d.OutdatedNodes(r.Schema)
	if len(outdated) == 0 {
		outdated = []string{"the leader"} // the leader was just downgraded
	}
	return core.Response{}, r.Refuse(outdated...)
}

// Refuse returns an error reporting that the request requires an upgrade of the named nodes.
func (r *Unknown) Refuse(outdated ...string) *core.Error {
	return core.UpgradeNeeded(&state.UpgradeNeededError{Feature: r.What, Release: r.Release, Outdated: outdated})
}
