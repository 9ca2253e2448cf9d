package why

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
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
			if e.Result != nil && !query.WritesStreams(ex.view, e) {
				continue
			}
			if ex.view.Step(e.ID().StepID()).Durable && !query.HasOpenedStream(ex.view, e) {
				if awaited, pendingInputs := query.PendingWaits(ex.view, e); len(awaited)+len(pendingInputs) > 0 {
					continue
				}
			}
			busy = append(busy, e)
		}
	}
	return busy
}
