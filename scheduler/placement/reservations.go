package placement

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// An execution that needs several limits or resources simultaneously would starve if other
// executions took each one as soon as it was free. So when it is next in line but cannot start, the
// capacity that it needs is withheld from the executions that rank behind it. Reservations are not
// stored: each batch recomputes them (../RULES.md 13).

// These durations are in milliseconds.
const (
	// ReserveAfter is how long an execution waits before it gets a reservation. It is also how long
	// permits and resources may stay idle while the execution waits for a rate limit.
	ReserveAfter = 60 * 1000
	// LongLivedAfter is the age after which an execution is not expected to release what it holds.
	LongLivedAfter = 24 * 60 * 60 * 1000
)

// reservation is the capacity that is kept free for an execution.
type reservation struct {
	execution *state.Execution
	permits   []string // concurrency limits
	tokens    []string // rate limits
	session   *state.Session
	needs     state.Amounts // on session
}

// planReservation returns the reservation for a queued execution on one of the usable sessions. It
// returns nil if keeping capacity free would not let the execution start.
func (r *capacity) planReservation(limits *Limits, e *state.Execution, usable func(*state.Session) bool) *reservation {
	names, readyAt := limits.NamesFor(e), r.now
	for _, name := range names {
		readyAt = max(readyAt, limits.NextStart(e.Workspace, name))
	}
	plan := &reservation{execution: e, session: r.closestSession(e, usable)}
	permits := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(e.KeptLimits, name) })
	if plan.session == nil || slices.ContainsFunc(permits, func(name string) bool { return !r.willHavePermit(limits, e.Workspace, name) }) {
		return nil
	}
	for _, name := range names {
		// If the execution is ready more than a period from now, a token taken now is replenished
		// in time.
		if rate := limits.Bound(e.Workspace, name).Rate; rate != nil && readyAt-r.now < rate.Period {
			plan.tokens = append(plan.tokens, name)
		}
	}
	if readyAt-r.now <= ReserveAfter {
		plan.permits, plan.needs = permits, query.NeedsOf(plan.session, e.Class())
	}
	return plan
}

// mayNotEnd reports whether an execution cannot be relied on to end while a reservation holds back
// queued work.
func (r *capacity) mayNotEnd(e *state.Execution) bool {
	return e != nil && (r.now-e.AssignedAt >= LongLivedAfter || r.waitsForQueue(e))
}

func (r *capacity) mayNotRelease(h *state.Hold) bool {
	id, _ := state.ParseExecutionID(h.Execution)
	return r.mayNotEnd(r.view.Execution(id))
}

// willHavePermit reports whether a concurrency limit will have room if nothing else starts.
func (r *capacity) willHavePermit(limits *Limits, workspace, name string) bool {
	key, remaining := query.LimitKey{Workspace: workspace, Name: name}, limits.Bound(workspace, name).MaxConcurrency
	if limits.Used(key) < remaining {
		return true
	}
	remaining -= len(limits.keepersOf(key).active) // they may need the reserved capacity to resume
	for h := range r.view.Holds() {
		if h.Workspace == workspace && slices.Contains(h.Limits(), name) && r.mayNotRelease(h) {
			remaining--
		}
	}
	return remaining > 0
}

// closestSession returns the usable session with the smallest relative shortfall of the resources
// that e needs, among the sessions that will have them if nothing else starts. The shortfall of a
// reserved session only shrinks, so the choice is stable.
func (r *capacity) closestSession(e *state.Execution, usable func(*state.Session) bool) (closest *state.Session) {
	var minShortfall float64
	for _, s := range eligibleSessions(r.view, e) {
		needs, retained, shortfall := query.NeedsOf(s, e.Class()), Allocations{}, 0.0
		for name, n := range needs {
			shortfall = max(shortfall, float64(r.Used(s.ID, name)+n-s.Resources[name])/float64(max(n, 1)))
		}
		if closest != nil && shortfall >= minShortfall || !usable(s) {
			continue
		}
		for _, h := range r.holds(s.ID) {
			if len(h.Resources) > 0 && r.mayNotRelease(h) {
				retained.addTo(s.ID, h)
			}
		}
		if _, ok := retained.findGrant(s, needs); ok {
			closest, minShortfall = s, shortfall
		}
	}
	return closest
}

// reservations is the sum of the reservations of the executions that rank ahead.
type reservations struct {
	permits, tokens map[query.LimitKey]int
	needs           map[string]state.Amounts // by node
	targets         map[state.Class]bool     // each has at most one reservation
}

func (r *reservations) add(plan *reservation) {
	if r.targets == nil {
		*r = reservations{map[query.LimitKey]int{}, map[query.LimitKey]int{}, map[string]state.Amounts{}, map[state.Class]bool{}}
	}
	e := plan.execution
	r.targets[e.Class().Untagged()] = true
	for _, name := range plan.permits {
		r.permits[query.LimitKey{Workspace: e.Workspace, Name: name}]++
	}
	for _, name := range plan.tokens {
		r.tokens[query.LimitKey{Workspace: e.Workspace, Name: name}]++
	}
	for name, n := range plan.needs {
		if r.needs[plan.session.Node] == nil {
			r.needs[plan.session.Node] = state.Amounts{}
		}
		r.needs[plan.session.Node][name] += n
	}
}

// blocks reports whether a session lacks the given resources once the reserved ones are set aside.
func (r *reservations) blocks(used Allocations, s *state.Session, needs state.Amounts) bool {
	for name, reserved := range r.needs[s.Node] {
		if n := needs[name]; n > 0 && used.Used(s.ID, name)+reserved+n > s.Resources[name] {
			return true
		}
	}
	return false
}

// mayReserve reports whether an execution has waited long enough for a reservation, and needs a
// limit or resource.
func (l *Limits) mayReserve(e *state.Execution) bool {
	c := e.Class().Untagged()
	return l.now-query.WaitingSince(e) >= ReserveAfter && len(l.Targets()[c])+len(l.Resources[c]) > 0 && !l.reserved.targets[c] && l.MustFollow(e) == nil
}

// needsSeveral reports whether a class needs more than one limit, or a limit and a resource.
func (l *Limits) needsSeveral(c state.Class) bool {
	return len(l.Targets()[c.Untagged()])+len(l.Resources[c.Untagged()]) > 1
}

// reserve withholds the capacity that the head of a lane needs from the lanes that rank behind it.
// It reports whether it made a reservation.
func (p *placer) reserve(l *lane) bool {
	e := l.head
	if !p.limits.mayReserve(e) || !p.earlierAttemptsExited(e) {
		return false
	}
	if p.capacity == nil {
		p.capacity = newCapacity(p.view, p.now)
	}
	eligible := p.filterByVisibility(l.class.eligible, e)
	plan := p.capacity.planReservation(p.limits, e, func(s *state.Session) bool {
		return slices.ContainsFunc(eligible, func(c *candidate) bool { return c.session.ID == s.ID && p.willHaveSlot(c, e) })
	})
	if plan != nil {
		p.limits.reserved.add(plan)
	}
	return plan != nil
}

// willHaveSlot reports whether an agent can take e now, or will once an execution has ended.
func (p *placer) willHaveSlot(c *candidate, e *state.Execution) bool {
	if p.declines(c, e) {
		return false
	}
	if c.free() || c.atRootLimit(e, query.Sharing{}) {
		return c.canTake(e, query.Sharing{})
	}
	for running := range p.view.Assigned(c.session.ID) {
		if !p.capacity.mayNotEnd(running) {
			return true
		}
	}
	return false
}
