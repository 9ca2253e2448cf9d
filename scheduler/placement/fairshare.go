package placement

import (
	"cmp"
	"math"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file ranks the lanes of the queue. Both placement and Why use it (../RULES.md 12).

// usagePerProcess is the usage of an execution that has its own process. A call that shares one
// counts as its fraction.
const usagePerProcess = 10_000

// rank orders the lanes of one priority for the next free capacity. Lower values go first.
type rank struct {
	// ownerUsage and jobUsage add up the active executions that use the capacity that the lane
	// needs.
	ownerUsage, jobUsage int
	// ownerTurn and jobTurn are sort keys: the owner or job that least recently started an
	// execution comes first.
	ownerTurn, jobTurn int64
	// round orders the tenants' lanes of different versions of a workflow. It is 0 for other lanes.
	round int64
	// turn is the sort key that is compared first: ownerTurn, or jobTurn for the calls of an owner
	// that competes with no other.
	turn int64
}

func (r rank) compare(other rank) int {
	return cmp.Or(cmp.Compare(r.ownerUsage, other.ownerUsage), cmp.Compare(r.jobUsage, other.jobUsage),
		cmp.Compare(r.turn, other.turn), cmp.Compare(r.jobTurn, other.jobTurn), cmp.Compare(r.round, other.round))
}

// compareQueued orders executions whose ranks are equal.
func compareQueued(a, b *state.Execution) int {
	return cmp.Or(cmp.Compare(a.SortKey(0), b.SortKey(0)), cmp.Compare(a.Order, b.Order),
		cmp.Compare(a.Run, b.Run), cmp.Compare(a.Step, b.Step), cmp.Compare(a.Attempt, b.Attempt))
}

// pool groups the executions of a workspace whose usage is compared. It is a limit, a resource, a
// target, or, if kind is "", the slots.
type pool struct{ workspace, kind, name string }

type usageKey struct {
	pool
	state.FairShareKey
}

// contender is a target that competes for capacity.
type contender struct {
	state.TargetHistory
	pool pool
	// turns holds the turns taken since the row was read.
	turns map[state.FairShareKey]int64
	// tenantWentLast replaces TenantWentLast for the owners in turns.
	tenantWentLast map[state.FairShareKey]bool
}

// shares tracks what each owner and job uses, and when each last had a turn. It is valid for a
// single state, plus the starts that were reported to it.
type shares struct {
	view   *state.View
	now    int64
	limits *Limits
	// working returns the executions that use a slot. It is called at most once, and only if lanes
	// compete.
	working func() []state.ExecutionID
	usage   map[usageKey]int   // nil until it is needed
	started []*state.Execution // not yet counted in usage
	targets map[targetKey]*contender
	// owners holds the owners that compete. The usage of a single owner is ignored, because it
	// would only favor some of its pools over others.
	owners map[string]bool
	// latest is the time of the last start among the targets. clock is a counter that orders the
	// turns taken since then.
	latest, clock int64
}

type targetKey struct{ workspace, module, target, code string }

func newShares(v *state.View, now int64, limits *Limits, working func() []state.ExecutionID) *shares {
	return &shares{view: v, now: now, limits: limits, working: working, clock: now, targets: map[targetKey]*contender{}, owners: map[string]bool{}}
}

// target returns an execution's target, which from then on counts as competing.
func (s *shares) target(e *state.Execution) *contender {
	key := targetKey{e.Workspace, e.Module, e.Target, e.Code}
	c := s.targets[key]
	if c == nil {
		c = &contender{TargetHistory: s.view.TargetHistory(e.Workspace, e.Module, e.Target), pool: s.poolOf(e)}
		s.targets[key], s.latest = c, max(s.latest, c.At)
	}
	return c
}

// rank returns the rank of the lane that starts with e. Usage is left at zero unless contested is
// set.
func (s *shares) rank(e *state.Execution, contested bool) (r rank) {
	target := s.target(e)
	owner, job := e.FairShareKeys()
	ownerSince, jobSince := s.waitingSince(e, target, owner), s.waitingSince(e, target, job)
	r.ownerTurn, r.jobTurn = e.SortKey(ownerSince), e.SortKey(jobSince)
	if e.InTenantLane() {
		r.jobTurn, r.round = target.tenantsTurn(e), e.Job.Round
	}
	// An owner's turns are recorded per target, so another job that starts the same target on
	// another node would use up this job's turns. New runs have no turns of their own.
	if r.turn = r.ownerTurn; len(s.owners) <= 1 && !e.YieldsToCalls() {
		r.turn = r.jobTurn
	}
	if !contested {
		return r
	}
	// Usage no longer counts after a long time without a start, because the executions that account
	// for the usage may be polling for the result of e.
	s.updateUsage()
	if len(s.owners) > 1 && s.now-ownerSince < LongRunningAfter {
		r.ownerUsage = s.usage[usageKey{target.pool, owner}]
	}
	if e.Tier != state.TierRoot && s.now-jobSince < LongRunningAfter {
		r.jobUsage = s.usage[usageKey{target.pool, job}]
	}
	return r
}

// waitingSince returns when an owner or job began waiting for e to start. The owner or job that had
// the latest turn does not count as waiting yet, so that a call that arrived after that turn goes
// first.
func (s *shares) waitingSince(e *state.Execution, target *contender, shareKey state.FairShareKey) int64 {
	if at, ok := target.turns[shareKey]; ok {
		return at
	}
	since, at := query.WaitingSince(e), target.LastTurn(shareKey)
	if at > 0 && at >= s.latest {
		return s.now
	}
	return max(since, at)
}

// takeTurn moves e's owner and job to the back of the queue for e's target.
func (s *shares) takeTurn(e *state.Execution) {
	target := s.target(e)
	if target.turns == nil {
		target.turns, target.tenantWentLast = map[state.FairShareKey]int64{}, map[state.FairShareKey]bool{}
	}
	owner, job := e.FairShareKeys()
	s.clock++
	target.turns[owner], target.turns[job] = s.clock, s.clock
	target.tenantWentLast[owner] = e.InTenantLane()
}

// tenantsTurn returns the jobTurn of the lane of an owner's tenants. It alternates with the owner's
// runs that have no tenant.
func (c *contender) tenantsTurn(e *state.Execution) int64 {
	owner, _ := e.FairShareKeys()
	wentLast, known := c.tenantWentLast[owner]
	if !known {
		wentLast = c.TenantWentLast(e)
	}
	if wentLast {
		return math.MaxInt64
	}
	return math.MinInt64
}

// updateUsage brings usage up to date. A root is not charged to its job, so that its own calls do
// not rank behind new runs.
func (s *shares) updateUsage() {
	if s.usage == nil {
		s.usage = map[usageKey]int{}
		for _, id := range s.working() {
			if e := s.view.Execution(id); e != nil && e.Result == nil {
				s.started = append(s.started, e)
			}
		}
	}
	for _, e := range s.started {
		pool := s.poolOf(e)
		owner, job := e.FairShareKeys()
		usage := max(usagePerProcess/max(s.limits.Shared[e.Class().Untagged()], 1), 1)
		if s.usage[usageKey{pool, owner}] += usage; e.Tier != state.TierRoot {
			s.usage[usageKey{pool, job}] += usage
		}
	}
	s.started = s.started[:0]
}

// poolOf returns the pool of an execution: the one limit or resource that it needs, or else the
// slots. An owner that uses many slots therefore still gets an equal share of the GPUs. If e needs
// several limits or resources, only usage by its own target counts, because other targets could
// keep one of them in use forever.
func (s *shares) poolOf(e *state.Execution) pool {
	c := e.Class().Untagged()
	limits, resources := s.limits.Targets()[c], s.limits.Resources[c]
	switch {
	case len(limits) == 1 && len(limits[0].Params) == 0 && len(resources) == 0:
		return pool{c.Workspace, "limit", limits[0].Name}
	case len(limits) > 0:
	case resources[state.ResourceGPU]: // the other resources are secondary to the GPU
		return pool{c.Workspace, "resource", state.ResourceGPU}
	case len(resources) == 0:
		return pool{workspace: c.Workspace}
	case len(resources) == 1:
		for name := range resources {
			return pool{c.Workspace, "resource", name}
		}
	}
	return pool{c.Workspace, "target", c.Module + "/" + c.Target}
}
