package placement

import (
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// hasFiles reports whether the agent has the preferred files of e, or e has no preference.
func (c *candidate) hasFiles(e *state.Execution) bool {
	return e.Files == "" || c.session.FilesDigest(e.Class()) == e.Files
}

func rendezvousHash(e *state.Execution, session string) uint64 {
	return xxhash.Sum64String(e.ID().String() + "\x00" + session)
}

// candidate is an agent that may take work.
type candidate struct {
	view    *state.View
	session *state.Session
	soft    query.SoftSession
	needs   map[state.Class]state.Amounts // by target; nil if none needs resources
	// sentNeeds caches the needs of sent code, by its ID. All candidates share it.
	sentNeeds map[string]state.Amounts
	shared    query.SharedTargets
	// slotAwaited and rootAwaited report that an execution has found no free slot here, or too many
	// roots. started has the shared processes that this batch has added.
	slotAwaited, rootAwaited bool
	started                  map[query.Sharing]bool
	waiting                  *waitingRoots // nil until needed
	node                     *sharedNode   // nil unless its node has secondary sessions
}

func (c *candidate) free() bool {
	return c.soft.Running < c.session.Slots && (c.node == nil || c.node.hasSlotFor(c.session))
}

func (c *candidate) isDraining() bool { return c.session.State == state.SessionDraining }

func (c *candidate) canTake(e *state.Execution, sharing query.Sharing) bool {
	return (c.free() || c.canJoin(sharing)) && !c.atRootLimit(e, sharing)
}

// serves reports whether the agent can run a class, regardless of tags.
func (c *candidate) serves(class state.Class) bool {
	if state.IsSent(class.Code) {
		return c.session.Serves(class)
	}
	return c.soft.Serves[class.Untagged()]
}

// resourcesFor returns the resources that e needs on this agent.
func (c *candidate) resourcesFor(e *state.Execution) state.Amounts {
	if state.IsSent(e.Code) {
		needs, cached := c.sentNeeds[e.Code]
		if !cached {
			needs = query.SentNeeds(e.Code)
			c.sentNeeds[e.Code] = needs
		}
		return needs
	}
	if c.needs == nil {
		return nil
	}
	return c.needs[e.Class().Untagged()]
}

// choose returns the least loaded agent among those that accept the execution and have the
// resources for it. It prefers an agent that has the run's files, then one on a different node than
// the one where the previous attempt failed. Ties go to the node with the call's data, or are
// spread by rendezvous hashing. If there is no such agent, noMemory reports whether memory is the
// reason. If overcommit is set, choose may return an agent whose memory is held by waiting
// executions.
func (p *placer) choose(candidates []*candidate, memDemand demand, overcommit bool) (best *candidate, noMemory bool) {
	if memDemand.expected > 0 && p.capacity == nil {
		p.capacity = newCapacity(p.view, p.now)
	}
	e, avoid := memDemand.Execution, ""
	for earlier := range query.EarlierAttempts(p.view, e) {
		if earlier.Result != nil && earlier.Result.Type.Failed() {
			avoid = earlier.Node
		}
		break
	}
	holder := dataHolder(p.view, e, candidates)
	var withoutMemory []*candidate // candidates that lack memory
	for _, c := range p.filterByVisibility(candidates, e) {
		sharing := c.shared.SharingOf(p.view, e)
		if !c.canTake(e, sharing) && !p.canPrefetch(c, memDemand, sharing) || best != nil && !c.preferredTo(best, e, avoid, holder) {
			continue
		}
		if p.declines(c, e) {
			continue
		}
		if c.isDraining() {
			if draining := query.DrainingSessionFor(p.view, e); draining == nil || draining.ID != c.session.ID {
				continue
			}
		}
		if p.capacity == nil || sharing.Calls > 0 { // an estimate is that of a whole process
			best = c
			continue
		}
		switch _, ok := p.capacity.findGrant(c.session, c.resourcesFor(e)); {
		case p.limits.reserved.blocks(p.capacity.Allocations, c.session, c.resourcesFor(e)):
		case ok && (p.capacity.fits(c.session, c.resourcesFor(e), memDemand) || p.fitsMeasured(c, memDemand)):
			best = c
		case ok:
			withoutMemory = append(withoutMemory, c)
		}
	}
	if best != nil || len(withoutMemory) == 0 {
		return best, false
	}
	fallback, shared := p.capacity.fallbackSession(memDemand)
	if shared && !overcommit {
		return nil, true
	}
	if i := slices.IndexFunc(withoutMemory, func(c *candidate) bool { return fallback != nil && c.session.ID == fallback.ID }); i >= 0 {
		return withoutMemory[i], false
	}
	return nil, true
}

func (c *candidate) preferredTo(other *candidate, e *state.Execution, avoid, holder string) bool {
	if hasFiles := c.hasFiles(e); hasFiles != other.hasFiles(e) {
		return hasFiles
	}
	if avoided, otherAvoided := c.session.Node == avoid, other.session.Node == avoid; avoided != otherAvoided {
		return otherAvoided
	}
	if c.free() != other.free() && c.soft.Prefetch+other.soft.Prefetch > 0 {
		return c.free()
	}
	load, otherLoad := c.runningFor(holder)*other.session.Slots, other.runningFor(holder)*c.session.Slots
	if load != otherLoad {
		return load < otherLoad
	}
	if holds := c.session.Node == holder; holds != (other.session.Node == holder) {
		return holds
	}
	return rendezvousHash(e, c.session.ID) > rendezvousHash(e, other.session.ID)
}

// declines reports whether an agent does not take e although it may take other executions: because it
// is under pressure, because e has filled another node's disk, or because of its deadline.
func (p *placer) declines(c *candidate, e *state.Execution) bool {
	isOverloaded := c.soft.PressureSlots > 0 && c.soft.Running >= c.soft.PressureSlots
	if isOverloaded && !query.IsCleanup(p.view, e) {
		return true
	}
	if filled := query.FilledSession(p.view, e); filled != nil && filled.Node != c.session.Node {
		return true
	}
	return p.deadlines.Obstacle(c.session, e) != ""
}

// isDeclined reports whether an agent with a free slot declines e.
func (p *placer) isDeclined(candidates []*candidate, e *state.Execution) bool {
	return slices.ContainsFunc(candidates, func(c *candidate) bool { return c.free() && p.declines(c, e) })
}
