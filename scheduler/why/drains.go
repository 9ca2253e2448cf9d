package why

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Busy returns the executions that would delay stopping the nodes and workers with the given name.
// Durable executions that are waiting for other executions or for user input are excluded, because
// they resume elsewhere.
func (ex *Explainer) Busy(name string) (busy []*state.Execution) {
	for s := range ex.view.Sessions() {
		if s.NodeName != name || s.State == state.SessionLost {
			continue
		}
		for e := range ex.view.Leased(s.ID) {
			if e.Result != nil && !core.WritesStreams(ex.view, e) {
				continue
			}
			if ex.view.Step(e.ID().StepID()).Durable && !core.HasOpenedStream(ex.view, e) {
				if awaited, pendingInputs := core.PendingWaits(ex.view, e); len(awaited)+len(pendingInputs) > 0 {
					continue
				}
			}
			busy = append(busy, e)
		}
	}
	return busy
}
