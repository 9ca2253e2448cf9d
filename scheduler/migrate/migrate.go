// Package migrate brings the stored data of every earlier release up to date.
//
// Each new leader commits the steps before it decides anything else, so the rest of the scheduler
// never meets the shapes that they replace. The files of a node are never converted when it opens
// them: the replicas would then differ. Only History is applied on use.
//
// A step must find nothing to do in data that is up to date, and find that quickly, because it
// delays every failover. It may be interrupted after any change. The previous release must be able
// to read what it writes, and may be the leader afterwards.
package migrate

import (
	"errors"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
)

// A step returns the changes that the data needs. Each is one decision, and must fit in a log entry.
type step func(*state.View) []change

type change func(*core.Decision)

// steps run in this order. Some identify old data by the versions in the rows of the members, which
// the leader updates only afterwards.
var steps = []step{
	commitBaseline,
	recordLayoutUpgrades,
	rewriteCronExpressions,
	createGates,
	splitDeployments,
	addSchedulesToConditions,
}

// Run decides as many changes as fit in the batch, and reports whether none is left. A change that
// fails is logged and skipped, so that it cannot leave the mesh without a leader.
func Run(b *core.Batch) (done bool) {
	for _, step := range steps {
		for _, change := range step(b.Scratch.View()) {
			if b.Scratch.Bytes() >= state.BatchBytes {
				return false
			}
			err := b.Try(func(d *core.Decision) error {
				change(d)
				return nil
			})
			if errors.Is(err, state.ErrBatchFull) {
				return false
			}
			if err != nil && b.Log != nil {
				b.Log("cannot convert a row that an earlier version has stored", "error", err)
			}
		}
	}
	return true
}

// commitBaseline makes older programs stop before they apply anything that this version decides.
// The previous release commits its own schema number only on first use.
func commitBaseline(*state.View) []change {
	return []change{membership.CommitBaseline}
}
