package placement

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file limits the workflows that have a process on an agent (node/RULES.md 1).

const (
	// MaxWaitingRoots is the number of waiting workflows that an agent holds beyond query.RootsPerSlot.
	MaxWaitingRoots = 2000
	// processOverhead is the memory that the kernel and the node need for a process, in bytes.
	processOverhead = 1 << 20
	// minProcessMemory is the least that a waiting workflow counts for, in bytes. Without a cgroup,
	// a sample misses the pages that a forked process has copied, and is often 0.
	minProcessMemory = 5 << 20
	// maxExaminedWaits is the number of a workflow's waits that are searched for a queued call.
	maxExaminedWaits = 100
)

// atRootLimit reports whether the agent has too many roots to take e. A root that keeps limits is
// exempt, because the others may be waiting for them.
func (c *candidate) atRootLimit(e *state.Execution, sharing query.Sharing) bool {
	excess := c.soft.Roots - query.RootsPerSlot*c.session.Slots
	if e.Tier != state.TierRoot || len(e.KeptLimits) > 0 || excess < 0 {
		return false
	}
	if sharing.Calls > 0 && c.soft.Shared[sharing].Roots%sharing.Calls != 0 && (!c.rootAwaited || c.started[sharing]) {
		return false
	}
	if c.waiting == nil {
		c.waiting = findWaitingRoots(c)
	}
	return excess >= MaxWaitingRoots || c.soft.Roots >= c.waiting.capacity || excess >= c.waiting.uncountedFor(c.view, e)
}

// waitingRoots are the roots that an agent has reported as blocked for a few seconds.
type waitingRoots struct {
	roots []*state.Execution
	// capacity is the number of roots of their average size that fit in memory.
	capacity  int
	uncounted map[[2]string]int // by module and target
}

func findWaitingRoots(c *candidate) *waitingRoots {
	w := &waitingRoots{uncounted: map[[2]string]int{}}
	var own, others int64
	for name, usage := range c.soft.Memory {
		id, _ := state.ParseExecutionID(name)
		if e := c.view.Execution(id); usage.Waiting && e != nil && e.Result == nil && e.Tier == state.TierRoot && c.shared.SharingOf(c.view, e).Calls == 0 {
			w.roots, own = append(w.roots, e), own+max(usage.Bytes, minProcessMemory)+processOverhead
		} else {
			others += usage.Bytes
		}
	}
	if own > 0 { // half remains for their tasks
		w.capacity = int((allocatableMemory(c.session) - others) / 2 / (own / int64(len(w.roots))))
	}
	return w
}

// uncountedFor returns the number of roots that do not keep e from starting.
func (w *waitingRoots) uncountedFor(v *state.View, e *state.Execution) int {
	target := [2]string{e.Module, e.Target}
	if _, cached := w.uncounted[target]; !cached {
		w.uncounted[target] = len(w.roots) - len(backlogged(v, w.roots, e))
	}
	return w.uncounted[target]
}

// backlogged returns the roots of e's workflow that wait for a queued call. More runs
// of that workflow would only join the queue.
func backlogged(v *state.View, roots []*state.Execution, e *state.Execution) (found []*state.Execution) {
	for _, root := range roots {
		if root.Module == e.Module && root.Target == e.Target && awaitsQueuedCall(v, root) {
			found = append(found, root)
		}
	}
	return found
}

// awaitsQueuedCall reports whether e waits for a queued execution, directly or through running ones.
func awaitsQueuedCall(v *state.View, e *state.Execution) bool {
	examined := 0
	for waiters := []*state.Execution{e}; len(waiters) > 0; waiters = waiters[1:] {
		for d := range v.Dependencies(waiters[0].ID()) {
			if examined++; examined > maxExaminedWaits {
				return false
			}
			id, _ := state.ParseExecutionID(d.On)
			switch call := query.Last(v, id); {
			case call == nil || call.Result != nil:
			case call.Queued():
				return true
			default:
				waiters = append(waiters, call)
			}
		}
	}
	return false
}

// RootLimit describes the workflows that keep a new run from using a free slot.
type RootLimit struct {
	Reason string
	// FullSince is when the last of them started. It is 0 if they wait for a backlog of calls, which
	// has its own causes.
	FullSince int64
	// Roots is their number by session ID. It is empty if FullSince is 0.
	Roots map[string]int
}

// RootLimit returns nil unless every session that has a free slot for e is at query.RootsPerSlot.
func (ex *QueueExplainer) RootLimit(e *state.Execution) *RootLimit {
	if e.Tier != state.TierRoot || len(e.KeptLimits) > 0 {
		return nil
	}
	if _, cached := ex.rootLimits[e.Class()]; !cached {
		ex.rootLimits[e.Class()] = ex.findRootLimit(e)
	}
	return ex.rootLimits[e.Class()]
}

func (ex *QueueExplainer) findRootLimit(e *state.Execution) *RootLimit {
	var names []string
	var all []*state.Execution
	limit := 0
	for _, s := range eligibleSessions(ex.view, e) {
		roots, usage := ex.usageOf(s)
		switch {
		case !ex.mayAccept(s, e) || s.UnresponsiveSince != 0 || usage.Running >= s.Slots:
		case usage.Roots < query.RootsPerSlot*s.Slots:
			return nil
		default:
			names, all, limit = append(names, s.NodeName), append(all, roots...), limit+query.RootsPerSlot*s.Slots
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	nodes := strings.Join(slices.Compact(names), " and ")
	if earlier := backlogged(ex.view, all, e); len(earlier) > limit/2 {
		return &RootLimit{Reason: fmt.Sprintf("%d earlier runs of it on %s are waiting for their queued calls, such as those of run %s. A node starts at most %d runs per slot ahead of their calls",
			len(earlier), nodes, earlier[0].Run, query.RootsPerSlot)}
	}
	// The remedy comes first, because the home page shows only two lines.
	const reason = "%d workflows already hold processes on %s. With durable=True and the default release-waiting, " +
		"workflows wait without a process. Beyond %d per slot, a node adds more only while the waiting ones fit in " +
		"half of its memory, and at most %d"
	l := &RootLimit{Reason: fmt.Sprintf(reason, len(all), nodes, query.RootsPerSlot, MaxWaitingRoots)}
	l.Roots = map[string]int{}
	for _, root := range all {
		l.FullSince = max(l.FullSince, root.AssignedAt)
		l.Roots[root.Session]++
	}
	return l
}

// usageOf returns the roots of a session, and infers from the state what its agent reports.
func (ex *QueueExplainer) usageOf(s *state.Session) (roots []*state.Execution, usage query.SoftSession) {
	shared := query.SharedTargetsOf(s)
	for e := range ex.view.Assigned(s.ID) {
		sharing := shared.SharingOf(ex.view, e)
		if calls, questions := query.PendingWaits(ex.view, e); len(calls)+len(questions) == 0 {
			usage.Count(sharing, 1, 0)
		}
		if e.Tier == state.TierRoot {
			roots = append(roots, e)
			usage.Count(sharing, 0, 1)
		}
	}
	return roots, usage
}
