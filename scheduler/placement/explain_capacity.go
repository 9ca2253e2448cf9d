package placement

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// SlotWaitReason describes the nodes that could run an execution, returns the executions running
// there, and counts the executions queued ahead of it.
func (ex *QueueExplainer) SlotWaitReason(e *state.Execution) (reason string, holders []string, ahead int) {
	var names, unreachable []string
	var eligible []*state.Session
	required := state.ParseRequires(e.Requires)
	for s := range ex.view.SessionsByWorkspace(e.Workspace) {
		switch {
		case !ex.mayAccept(s, e) || !s.Serves(e.Class()) || !query.Fits(s, required) || !ex.hasRoom(s, e):
		case s.UnresponsiveSince != 0:
			unreachable = append(unreachable, s.NodeName)
		default:
			names, eligible = append(names, s.NodeName), append(eligible, s)
		}
	}
	if len(names) == 0 {
		return "the nodes that could run it are unreachable: " + strings.Join(unreachable, ", ") + query.SameNodeSuffix(e.Requires), nil, 0
	}
	if query.FilledSession(ex.view, e) != nil {
		return "it will start when a slot is free on " + names[0] + ", the only node that retries it, because it was filling the disk there", ex.running(eligible), ex.countAhead(e, eligible)
	}
	slices.Sort(names)
	reason = "it will start when a slot is free on " + strings.Join(slices.Compact(names), " or ")
	reason += ex.sharedSlotsSuffix(eligible) + query.SameNodeSuffix(e.Requires)
	reason += query.UnfitWorkersSuffix(ex.view, e.Class())
	return reason, ex.running(eligible), ex.countAhead(e, eligible)
}

// hasRoom reports whether a session has the resources for an execution now.
func (ex *QueueExplainer) hasRoom(s *state.Session, e *state.Execution) bool {
	if ex.capacity == nil {
		ex.capacity = newCapacity(ex.view, ex.view.Time())
	}
	needs, demand := query.NeedsOf(s, e.Class()), ex.demand(e)
	if _, ok := ex.capacity.findGrant(s, needs); !ok || ex.capacity.fits(s, needs, demand) {
		return ok
	}
	fallback, _ := ex.capacity.fallbackSession(demand)
	return fallback != nil && fallback.ID == s.ID
}

// ResourcesInUse describes the resources that an execution waits for because others hold them, and
// returns a predicate that matches those holds. The reason is "" if some session has capacity.
func (ex *QueueExplainer) ResourcesInUse(e *state.Execution) (reason string, matchHold func(*state.Hold) bool) {
	var parts []string
	needed, shortages := "", map[string][]string{} // by session
	required := state.ParseRequires(e.Requires)
	for s := range ex.view.SessionsByWorkspace(e.Workspace) {
		if !ex.mayAccept(s, e) || !s.Serves(e.Class()) || !query.Fits(s, required) || len(query.MissingResources(s, e.Class())) > 0 {
			continue
		}
		if ex.hasRoom(s, e) {
			return "", nil
		}
		needs := query.NeedsOf(s, e.Class())
		for _, name := range slices.Sorted(maps.Keys(needs)) {
			used := ex.capacity.Used(s.ID, name)
			if used+needs[name] > s.Resources[name] || name == state.ResourceGPU && ex.capacity.pickGPUs(s, needs[name]) == nil {
				shortages[s.ID] = append(shortages[s.ID], name)
				_, total, _ := strings.Cut(query.FormatAmount(name, s.Resources[name]), "=")
				parts = append(parts, fmt.Sprintf("%s of %s on %s", query.FormatAmount(name, used), total, s.NodeName))
			}
		}
		needed = query.FormatAmounts(needs, shortages[s.ID])
	}
	if len(parts) == 0 {
		return ex.memoryWaitReason(e)
	}
	return fmt.Sprintf("it needs %s, but other executions are using %s%s", needed, strings.Join(parts, ", "), query.SameNodeSuffix(e.Requires)), func(h *state.Hold) bool {
		return slices.ContainsFunc(shortages[h.Session], func(name string) bool { return h.Resources[name] > 0 })
	}
}

// memoryWaitReason returns the reason why an execution waits because of estimated memory use, and a
// predicate that matches the holds it waits for. The reason is "" if it does not wait for memory.
func (ex *QueueExplainer) memoryWaitReason(e *state.Execution) (reason string, matchHold func(*state.Hold) bool) {
	m, eligible := ex.demand(e), eligibleSessions(ex.view, e)
	if len(eligible) == 0 || slices.ContainsFunc(eligible, func(s *state.Session) bool { return ex.hasRoom(s, e) }) {
		return "", nil
	}
	bytes, estimated := m.bytesFor(query.NeedsOf(eligible[0], e.Class()))
	largeEnough := slices.DeleteFunc(slices.Clone(eligible), func(s *state.Session) bool { return allocatableMemory(s) < bytes })
	switch {
	case !estimated:
		reason = "it needs " + bytesize.Format(float64(bytes)) + " of memory"
	case bytes == e.ExpectedMemory:
		reason = "an earlier attempt ran out of memory, so it is expected to need " + bytesize.Format(float64(bytes))
	default:
		size := bytesize.Format(float64(bytes))
		reason = fmt.Sprintf("calls of this %s have needed %s of memory before", e.Type, size)
	}
	switch {
	case len(largeEnough) == 0:
		largeEnough = []*state.Session{slices.MaxFunc(eligible, func(a, b *state.Session) int { return cmp.Compare(allocatableMemory(a), allocatableMemory(b)) })}
		reason += ", and no node has that much available, so it will run alone"
	case len(largeEnough) == 1 && len(eligible) > 1:
		reason += ", and only " + largeEnough[0].NodeName + " has that much"
	}
	hint := fmt.Sprintf(". After %d seconds in the queue, it starts if that memory is actually free", MeasuredAdmissionDelay/1000)
	if estimated {
		hint += fmt.Sprintf(". If it needs less now, run 'coflux costs forget %s/%s'", e.Module, e.Target)
	}
	var parts []string
	for _, s := range largeEnough[:min(3, len(largeEnough))] {
		held := ex.capacity.memory(s.ID)
		if other := ex.capacity.reservedForOther(s, m); other != nil && held+bytes <= allocatableMemory(s) {
			return fmt.Sprintf("%s, and %s is reserving its memory for %s, which has been waiting a long time", reason, s.NodeName, other.ID().StepID()), nil
		}
		parts = append(parts, fmt.Sprintf("%s of the %s available to tasks on %s",
			bytesize.Format(float64(held)), bytesize.Format(float64(allocatableMemory(s))), s.NodeName))
	}
	if omitted := len(largeEnough) - len(parts); omitted > 0 {
		parts = append(parts, fmt.Sprintf("too much on %d more node(s)", omitted))
	}
	return reason + ". Other executions are expected to use " + strings.Join(parts, ", ") + query.SameNodeSuffix(e.Requires) + hint, func(h *state.Hold) bool {
		return h.Memory() > 0 && slices.ContainsFunc(largeEnough, func(s *state.Session) bool { return s.ID == h.Session })
	}
}

func (ex *QueueExplainer) demand(e *state.Execution) demand {
	return newDemand(ex.view, e, ex.view.TargetHistory(e.Workspace, e.Module, e.Target), ex.view.Time())
}

// SlotAdvice names the options that would let an execution that waits for a slot start sooner.
func (ex *QueueExplainer) SlotAdvice(e *state.Execution) string {
	switch {
	case ex.Limits.Shared[e.Class().Untagged()] == 0:
		return "To run more at once, raise the node's --concurrency, or set share_process= on async functions that mostly wait."
	case e.Attempt > 1 && query.NeedsOwnProcess(ex.view, e):
		return "It needs its own process despite share_process, as every call does after a crash."
	}
	return "To run more at once, raise its share_process=, or the node's --concurrency."
}
