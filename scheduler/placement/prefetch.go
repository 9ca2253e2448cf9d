package placement

import "github.com/coflux-mesh/coflux/scheduler/query"

// canPrefetch reports whether an execution may be assigned to an agent that has no free slot. Nothing
// is prefetched while work that ranks higher waits for a slot, so that one becomes free.
func (p *placer) canPrefetch(c *candidate, memDemand demand, sharing query.Sharing) bool {
	e := memDemand.Execution
	if c.soft.Prefetch == 0 || c.slotAwaited || p.moving || c.isDraining() || !c.soft.Short[e.Class().Untagged()] {
		return false
	}
	if len(c.soft.Shared) > 0 { // a call that joins a process needs its slot to stay free
		return false
	}
	needsOnlySlot := sharing.Calls == 0 && memDemand.expected == 0 && len(c.resourcesFor(e)) == 0 && len(p.limits.NamesFor(e)) == 0
	return needsOnlySlot && c.hasFiles(e) && !c.atRootLimit(e, sharing) && query.MayPrefetch(p.view, e)
}
