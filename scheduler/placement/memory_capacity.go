package placement

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file determines whether a session has room for the memory that an execution is expected to
// use. Both placement and the wait explanations use it (../RULES.md 10).

const (
	// OverdueAfter is how long, in milliseconds, other executions may keep taking the memory that
	// an execution is waiting for.
	OverdueAfter = 10 * 60 * 1000
	// LongRunningAfter is the age, in milliseconds, after which an execution is not expected to
	// finish soon.
	LongRunningAfter = 60 * 60 * 1000
	// maxCallsVisited is the maximum number of calls examined to determine whether an execution
	// waits for the queue.
	maxCallsVisited = 1000
)

// demand is an execution with its memory demand.
type demand struct {
	*state.Execution
	demandKind
}

// demandKind is equal for executions of a class that fit on the same sessions.
type demandKind struct {
	expected int64 // bytes, on nodes where the target declares no requirement
	awaited  bool  // another execution may be waiting for it
	delayed  bool  // it has been queued for MeasuredAdmissionDelay
}

func newDemand(v *state.View, e *state.Execution, target state.TargetHistory, now int64) demand {
	m := demand{e, demandKind{max(query.InheritedEstimate(e, target), query.ExpectedMemory(target)), e.Tier != state.TierRoot || e.Attempt > 1, now-query.WaitingSince(e) >= MeasuredAdmissionDelay}}
	if !m.awaited && e.CacheKey != "" {
		for range v.Linked(e.ID()) {
			m.awaited = true
			break
		}
	}
	m.awaited = m.awaited || e.DeferKey != "" && supersedesCall(v, e)
	return m
}

// supersedesCall reports whether a call, as opposed to a submitted run, shares the outcome of e.
// When in doubt it returns true.
func supersedesCall(v *state.View, e *state.Execution) bool {
	visited := 0
	for x := range query.Chain(v, e.ID()) {
		if visited++; x.Tier != state.TierRoot || x.Attempt > 1 || visited > maxCallsVisited {
			return true
		}
	}
	return false
}

// bytesFor returns the bytes that the execution would use on a session where its target has the
// given requirements, and whether that is only an estimate.
func (m demand) bytesFor(needs state.Amounts) (bytes int64, estimated bool) {
	if n := needs[state.ResourceMemory]; n > 0 {
		return n / state.AmountUnit, false
	}
	return m.expected, m.expected > 0
}

// allocatableMemory returns the number of bytes of a session that may be allocated if some
// allocations are estimates. The rest is left for the system, the node and estimation errors.
func allocatableMemory(s *state.Session) int64 {
	return s.Resources[state.ResourceMemory] / state.AmountUnit / 10 * 9
}

// capacity tracks the remaining capacity of the sessions. It is valid for a single state.
type capacity struct {
	Allocations
	view *state.View
	now  int64
	// waitCache caches the results of waitsForQueue, by execution.
	waitCache map[string]bool
	// reserved maps a node to the overdue execution for which its memory is reserved. It is nil
	// until needed.
	reserved map[string]*state.Execution
}

func newCapacity(v *state.View, now int64) *capacity {
	return &capacity{Allocations: NewAllocations(v), view: v, now: now, waitCache: map[string]bool{}}
}

// fits reports whether a session has enough memory for an execution in addition to its current
// executions.
func (r *capacity) fits(s *state.Session, needs state.Amounts, m demand) bool {
	bytes, estimated := m.bytesFor(needs)
	if bytes == 0 || !estimated && r.Expected(s.ID) == 0 || allocatableMemory(s) == 0 {
		return true
	}
	return r.memory(s.ID)+bytes <= allocatableMemory(s) && (!estimated || r.reservedForOther(s, m) == nil)
}

// memoryForecast describes a session's memory from the perspective of an execution that does not
// fit.
type memoryForecast struct {
	session  *state.Session
	required int64
	// eventuallyFree is the memory available to the execution once the session's executions that do
	// not depend on the queue have finished. activeBytes is the memory of those executions, and
	// longRunningBytes is the part of it that long-running executions use.
	eventuallyFree, activeBytes, longRunningBytes int64
	// contended reports that a new run would also have to wait for executions that depend on the
	// queue.
	contended bool
}

// forecasts returns the forecasts of the sessions that could run an execution. A session is omitted
// if executions that depend on the queue hold another resource that the execution needs.
func (r *capacity) forecasts(m demand) (result []memoryForecast) {
	for _, s := range eligibleSessions(r.view, m.Execution) {
		needs, blockedAllocations := query.NeedsOf(s, m.Class()), Allocations{}
		forecast := memoryForecast{session: s, eventuallyFree: allocatableMemory(s)}
		forecast.required, _ = m.bytesFor(needs)
		for _, h := range r.holds(s.ID) {
			id, _ := state.ParseExecutionID(h.Execution)
			switch e := r.view.Execution(id); {
			case e == nil || !r.waitsForQueue(e):
				if forecast.activeBytes += h.Memory(); e != nil && r.now-e.AssignedAt >= LongRunningAfter {
					forecast.longRunningBytes += h.Memory()
				}
			case m.awaited:
				forecast.eventuallyFree -= h.Memory()
				blockedAllocations.addTo(s.ID, h)
			default:
				forecast.contended = forecast.contended || h.Memory() > allocatableMemory(s)/10
			}
		}
		if _, ok := blockedAllocations.findGrant(s, needs); ok {
			result = append(result, forecast)
		}
	}
	return result
}

// fallbackSession returns the session on which an execution starts even though no session has room
// for it, or nil if it must wait.
//
// An execution waits as long as some session will eventually have room. If none will, it is placed
// on a session with the most memory available to it, once the other active executions on that
// session use less than 10% of the memory. shared reports that waiting executions hold memory on
// that session.
func (r *capacity) fallbackSession(m demand) (s *state.Session, shared bool) {
	forecasts := r.forecasts(m)
	if slices.ContainsFunc(forecasts, func(o memoryForecast) bool { return o.required <= o.eventuallyFree }) {
		return nil, false
	}
	for _, o := range withMostMemory(forecasts) {
		if !o.contended && o.activeBytes <= allocatableMemory(o.session)/10 {
			return o.session, o.eventuallyFree < allocatableMemory(o.session)
		}
	}
	return nil, false
}

// withMostMemory returns the forecasts with the most memory, allowing for small differences in what
// identical machines report.
func withMostMemory(forecasts []memoryForecast) []memoryForecast {
	return slices.DeleteFunc(slices.Clone(forecasts), func(o memoryForecast) bool {
		return slices.ContainsFunc(forecasts, func(other memoryForecast) bool {
			return other.eventuallyFree > o.eventuallyFree+allocatableMemory(o.session)/20
		})
	})
}

// reservedForOther returns the overdue execution, other than m, for which a session's memory is
// reserved, or nil. Memory is reserved only while the session has active executions that are not
// long-running and whose completion will let the overdue execution start. A reservation therefore
// never delays an execution for more than LongRunningAfter.
func (r *capacity) reservedForOther(s *state.Session, m demand) *state.Execution {
	if len(r.holds(s.ID)) == 0 {
		return nil
	}
	if r.reserved == nil {
		r.findOverdue()
	}
	if e := r.reserved[s.Node]; e != nil && e.ID() != m.ID() {
		return e
	}
	return nil
}

func (r *capacity) findOverdue() {
	r.reserved = map[string]*state.Execution{}
	var limits *Limits
	for c, ok := r.view.ClassFrom(""); ok; c, ok = r.view.ClassFrom(c.Next()) {
		for c.BlockedBy != "" { // blocked by a named limit
			if c, ok = r.view.ClassFrom(c.PositionAfter("")); !ok {
				return
			}
		}
		for e := range r.view.Owners(c) {
			target := r.view.TargetHistory(c.Workspace, c.Module, c.Target)
			since := query.WaitingSince(e)
			if e.ExpectedMemory == 0 { // otherwise the executions that were served have overtaken it
				since = max(since, target.At)
			}
			if m := newDemand(r.view, e, target, r.now); m.expected > 0 && r.now-since >= OverdueAfter {
				if limits == nil {
					limits = NewLimits(r.view, r.now)
				}
				if w := r.view.Workspace(c.Workspace); w != nil && w.State == state.WorkspaceActive && !limits.Closed(c) {
					r.reserveFor(m)
					break
				}
			}
		}
	}
}

// reserveFor reserves one session for an overdue execution, unless it is waiting for something
// other than memory.
func (r *capacity) reserveFor(m demand) {
	forecasts := r.forecasts(m)
	if slices.ContainsFunc(forecasts, func(o memoryForecast) bool { return r.memory(o.session.ID)+o.required <= allocatableMemory(o.session) }) {
		return
	}
	if slices.ContainsFunc(forecasts, func(o memoryForecast) bool { return o.required <= o.eventuallyFree }) {
		forecasts = slices.DeleteFunc(forecasts, func(o memoryForecast) bool { return o.required > o.eventuallyFree-o.longRunningBytes })
	} else {
		forecasts = slices.DeleteFunc(withMostMemory(forecasts), func(o memoryForecast) bool { return o.longRunningBytes > allocatableMemory(o.session)/10 })
	}
	for _, o := range forecasts {
		if !o.contended && o.activeBytes > o.longRunningBytes && r.reserved[o.session.Node] == nil {
			r.reserved[o.session.Node] = m.Execution
			return
		}
	}
}

// waitsForQueue reports whether an execution may be unable to end until an unstarted execution
// starts, because it has called that execution or requested its result, directly or indirectly. An
// execution that waits for human input, or reads or writes a stream, cannot be expected to end
// either.
func (r *capacity) waitsForQueue(first *state.Execution) (waits bool) {
	name := first.ID().String()
	if cached, ok := r.waitCache[name]; ok {
		return cached
	}
	defer func() { r.waitCache[name] = waits }()
	v, visited := r.view, 0
	queue, seen := []*state.Execution{first}, map[state.ExecutionID]bool{}
	follow := func(id state.ExecutionID) (found bool) {
		e := query.Last(v, id)
		if visited++; e != nil && e.Result == nil && !seen[e.ID()] {
			seen[e.ID()], queue = true, append(queue, e)
		}
		return visited > maxCallsVisited || e != nil && e.Result == nil && e.Session == ""
	}
	for ; len(queue) > 0; queue = queue[1:] {
		e := queue[0]
		if query.WritesStreams(v, e) {
			return true
		}
		if e.Result != nil {
			continue
		}
		for call := range v.Children(e.ID()) {
			if follow(state.ExecutionID{Run: call.Run, Step: call.Number, Attempt: 1}) {
				return true
			}
		}
		for call := range v.Hits(e.ID()) { // calls resolved to an earlier execution
			if id, ok := state.ParseExecutionID(call.Execution); ok && follow(id) {
				return true
			}
		}
		for d := range v.Dependencies(e.ID()) {
			if id, ok := state.ParseExecutionID(d.On); ok && follow(id) {
				return true
			}
			if id, ok := state.ParseStreamID(d.On); ok && v.Stream(id) != nil && v.Stream(id).End == nil {
				return true
			}
			if in := query.VisibleInput(v, e.Workspace, d.On); in != nil && in.Response == nil {
				return true
			}
		}
	}
	return false
}

// eligibleSessions returns the sessions that could run an execution if they were idle.
func eligibleSessions(v *state.View, e *state.Execution) []*state.Session {
	if draining := query.DrainingSessionFor(v, e); draining != nil {
		return []*state.Session{draining}
	}
	d := query.NewDeadlines(v, v.Time())
	return slices.DeleteFunc(query.CapableSessions(v, e), func(s *state.Session) bool { return d.Obstacle(s, e) != "" })
}
