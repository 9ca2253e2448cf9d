package placement

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file explains the order of the queue. It ranks lanes as placement does, but infers from the
// state which executions are working.

// rankedLane is the head of a lane with its rank.
type rankedLane struct {
	head *state.Execution
	rank
}

// before reports whether a is ranked ahead of b.
func (a rankedLane) before(b rankedLane) bool {
	if a.head.Priority != b.head.Priority {
		return cmp.Or(cmp.Compare(a.ownerTurn, b.ownerTurn), compareQueued(a.head, b.head)) < 0
	}
	return cmp.Or(a.compare(b.rank), compareQueued(a.head, b.head)) < 0
}

// rankedQueue holds the competing lanes of a workspace, and the reservations that they would make.
type rankedQueue struct {
	*shares
	lanes        []rankedLane // in order
	reservations []rankedReservation
}

type rankedReservation struct {
	rankedLane
	*reservation
}

// workspaceQueue returns the rankedQueue of a workspace.
func (ex *QueueExplainer) workspaceQueue(workspace string) *rankedQueue {
	if l := ex.queues[workspace]; l != nil {
		return l
	}
	v := ex.view
	limits := NewLimits(v, v.Time())
	l := &rankedQueue{shares: newShares(v, v.Time(), limits, func() (ids []state.ExecutionID) {
		for _, name := range ex.running(slices.Collect(v.SessionsByWorkspace(workspace))) {
			id, _ := state.ParseExecutionID(name)
			ids = append(ids, id)
		}
		return ids
	})}
	ex.queues[workspace] = l
	queue, gates := fairQueue{shares: l.shares}, 0
	for c, ok := v.ClassFrom(state.QueuePosition(workspace)); ok && c.Workspace == workspace; {
		next := c.Next()
		if c.BlockedBy == "" {
			gates = 0
		} else if gates++; gates == MaxGates {
			next, gates = c.PositionAfter(""), 0
		}
		if ex.CachedClassReason(c) == "" {
			queue.add(c, &openClass{})
		}
		c, ok = v.ClassFrom(next)
	}
	capacity := newCapacity(v, v.Time())
	for first := queue.first(); first != nil; first = queue.first() {
		lane := rankedLane{first.head, l.rank(first.head, true)}
		l.lanes = append(l.lanes, lane)
		if limits.mayReserve(lane.head) && !limits.gateClosed(lane.head.Class()) && query.EarlierAttemptAlive(ex.view, lane.head) == "" {
			if plan := capacity.planReservation(limits, lane.head, func(*state.Session) bool { return true }); plan != nil {
				limits.reserved.add(plan)
				l.reservations = append(l.reservations, rankedReservation{lane, plan})
			}
		}
		queue.drop(first)
	}
	return l
}

// laneOf returns the lane of a queued execution.
func (l *rankedQueue) laneOf(e *state.Execution) rankedLane {
	for head := range l.view.Lane(e) {
		e = head
		break
	}
	return rankedLane{e, l.rank(e, true)}
}

// competes reports whether two executions need the same limit or resource or, if e needs neither,
// whether other can take a slot now.
func (ex *QueueExplainer) competes(l *rankedQueue, e, other *state.Execution) bool {
	names, resources := l.limits.NamesFor(e), l.limits.Resources[e.Class().Untagged()]
	if len(names)+len(resources) == 0 {
		return ex.Queued(other) == ""
	}
	for name := range l.limits.Resources[other.Class().Untagged()] {
		if resources[name] {
			return true
		}
	}
	return slices.ContainsFunc(l.limits.NamesFor(other), func(name string) bool { return slices.Contains(names, name) })
}

// beyondLaneLimit reports whether the lane that starts with head is not among the MaxLanes oldest
// of its owner.
func (l *rankedQueue) beyondLaneLimit(head *state.Execution) bool {
	older := 0
	for _, other := range l.lanes {
		if other.head == head {
			return false
		}
		if o := other.head; o.Class() == head.Class() && o.Tier == head.Tier && o.Priority == head.Priority && o.Job.Owner == head.Job.Owner {
			older++
		}
	}
	return older >= MaxLanes
}

// Order explains which run gets the next capacity that a queued execution needs, and why. It
// returns "" if no other run competes for it.
func (ex *QueueExplainer) Order(e *state.Execution) string {
	if !e.Queued() || ex.CachedClassReason(e.Class()) != "" {
		return ""
	}
	l := ex.workspaceQueue(e.Workspace)
	ownLane := l.laneOf(e)
	if ownLane.head.Job.Tenant != e.Job.Tenant && e.InTenantLane() {
		return fmt.Sprintf("run %s goes first, because tenants take turns, and %q is next", ownLane.head.Run, ownLane.head.Job.Tenant)
	}
	if ownLane.head.JobID() != e.JobID() {
		return fmt.Sprintf("run %s goes first, because it was submitted earlier", ownLane.head.Run)
	}
	if text, cached := ex.orders[ownLane.head.ID()]; cached {
		return text
	}
	text := ""
	i := slices.IndexFunc(l.lanes, func(other rankedLane) bool {
		return other.head.JobID() != e.JobID() && ex.competes(l, e, other.head)
	})
	switch {
	case i < 0:
	case l.beyondLaneLimit(ownLane.head):
		text = fmt.Sprintf("older runs go first, because only the %d oldest runs of a user compete for a task", MaxLanes)
	case ownLane.before(l.lanes[i]):
		text = fmt.Sprintf("this run goes before run %s, because %s", l.lanes[i].head.JobID(), precedence(ownLane, l.lanes[i]))
	default:
		text = fmt.Sprintf("run %s goes first, because %s", l.lanes[i].head.JobID(), precedence(l.lanes[i], ownLane))
	}
	ex.orders[ownLane.head.ID()] = text
	return text
}

// precedence returns the reason why the first lane is ranked ahead of the second.
func precedence(first, second rankedLane) string {
	switch {
	case first.head.Priority > second.head.Priority:
		return "it has a higher priority"
	case first.head.Priority < second.head.Priority:
		return "its waiting time outweighs its lower priority"
	case first.ownerUsage < second.ownerUsage && first.head.Job.Owner != second.head.Job.Owner:
		return fmt.Sprintf("its user has fewer executions running (%s)", compareUsage(first.ownerUsage, second.ownerUsage))
	case first.jobUsage < second.jobUsage:
		return fmt.Sprintf("it has fewer executions running (%s)", compareUsage(first.jobUsage, second.jobUsage))
	case first.ownerUsage < second.ownerUsage:
		return "fewer similar executions are running"
	case first.head.Tier < second.head.Tier:
		return "it has already started"
	}
	return "it has waited longer for its turn"
}

func compareUsage(first, second int) string {
	text := fmt.Sprintf("%g versus %g", float64(first)/usagePerProcess, float64(second)/usagePerProcess)
	if first%usagePerProcess+second%usagePerProcess > 0 {
		text += ", counting a call that shares a process as a fraction"
	}
	return text
}

// ReservedReason describes the reservation that withholds free capacity from an execution, or
// returns "" if there is none.
func (ex *QueueExplainer) ReservedReason(e *state.Execution) string {
	if c := e.Class().Untagged(); len(ex.Limits.Targets()[c])+len(ex.Limits.Resources[c]) == 0 {
		return ""
	}
	l := ex.workspaceQueue(e.Workspace)
	if len(l.reservations) == 0 {
		return ""
	}
	ownLane, names, sessions := l.laneOf(e), ex.Limits.NamesFor(e), eligibleSessions(ex.view, e)
	sessions = slices.DeleteFunc(sessions, func(s *state.Session) bool { return !ex.hasRoom(s, e) })
	defer func() { ex.Limits.reserved = reservations{} }()
	for _, r := range l.reservations {
		if r.head.Class().Untagged() == e.Class().Untagged() || !r.before(ownLane) {
			continue
		}
		ex.Limits.reserved.add(r.reservation)
		subject := ""
		if name := ex.Limits.FirstFull(e, names); name != "" {
			subject = fmt.Sprintf("the free capacity of '%s' is", name)
		} else if len(sessions) > 0 && !slices.ContainsFunc(sessions, func(s *state.Session) bool {
			return !ex.Limits.reserved.blocks(ex.capacity.Allocations, s, query.NeedsOf(s, e.Class()))
		}) {
			subject = "the free resources on " + r.session.NodeName + " are"
		}
		if subject != "" {
			return fmt.Sprintf("%s reserved for %s %s/%s, which is ahead in the queue and is waiting for more capacity",
				subject, r.head.ID().StepID(), r.head.Module, r.head.Target)
		}
	}
	return ""
}

// countAhead estimates how many queued executions get a slot on one of the sessions before e, up to
// MaxSearch. It assumes that lanes of the same priority are served round-robin.
func (ex *QueueExplainer) countAhead(e *state.Execution, sessions []*state.Session) int {
	l := ex.workspaceQueue(e.Workspace)
	count := func(head *state.Execution, limit int, isAhead func(*state.Execution) bool) (n int) {
		for q := range ex.view.Lane(head) {
			if n == limit || !isAhead(q) {
				break
			}
			n++
		}
		return n
	}
	ownLane := l.laneOf(e)
	turns := count(e, query.MaxSearch, func(q *state.Execution) bool { return q.ID() != e.ID() })
	n := turns
	for _, other := range l.lanes {
		c, limit := other.head.Class(), turns
		required := state.ParseRequires(c.Requires)
		if other.head == ownLane.head || c.BlockedBy != "" || !slices.ContainsFunc(sessions, func(s *state.Session) bool { return s.Serves(c) && query.Fits(s, required) }) {
			continue
		}
		switch first := other.before(ownLane); {
		case first && other.head.Priority > e.Priority:
			limit = query.MaxSearch
		case first:
			limit++
		case other.head.Priority < e.Priority:
			limit = 0
		}
		n += count(other.head, min(limit, query.MaxSearch-n), func(*state.Execution) bool { return true })
	}
	return n
}
