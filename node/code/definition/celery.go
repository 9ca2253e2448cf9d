package definition

import (
	"fmt"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// setCeleryQueues validates the queues in a definition, and copies them to its registration.
func setCeleryQueues(w *core.WorkflowDefinition, d apitype.Definition) error {
	for _, queue := range slices.Sorted(maps.Keys(d.CeleryQueues)) {
		limit := d.CeleryQueues[queue]
		if limit == nil {
			continue
		}
		if *limit < 1 {
			return fmt.Errorf("the limit of the queue %q must be at least 1, not %d", queue, *limit)
		}
		w.QueueLimits = append(w.QueueLimits, state.DeclaredLimit{Name: query.QueueLimitPrefix + queue, Max: *limit})
	}
	if w.CeleryQueue = d.CeleryQueue; w.CeleryQueue == "" {
		return nil
	}
	return core.CheckLabels(state.Labels{query.QueueLabel: w.CeleryQueue})
}
