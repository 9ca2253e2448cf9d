package leader

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file withholds prefetched executions until their agent has a free slot (DESIGN.md).

const (
	// A target is short once shortCalls of its calls in a row have taken less than recentStartWindow.
	shortCalls = 3
	// An agent is assigned as many executions ahead as it has finished in prefetchWindow, up to
	// maxPrefetch.
	prefetchWindow = 25 * time.Millisecond
	maxPrefetch    = 64
	// prefetchTimeout is how long an execution is withheld before it returns to the queue.
	prefetchTimeout = 100 * time.Millisecond
)

// prefetch is the prefetch state of one connection. It is guarded by agents.mu.
type prefetch struct {
	withheld []withheldExecution // oldest first
	// unconfirmed holds what an earlier leader may have withheld. It is missing from a Hello that may
	// be stale, until the agent uses the connection.
	unconfirmed map[state.ExecutionID]bool
	finishedAt  []time.Duration     // of the latest short calls
	streaks     map[state.Class]int // short calls in a row
	short       map[state.Class]bool
}

type withheldExecution struct {
	id    state.ExecutionID
	root  bool
	since time.Duration
}

// recordDuration updates the estimates with an execution that has just ended.
func (p *prefetch) recordDuration(e *heldExecution, now time.Duration) {
	if e.class == (state.Class{}) {
		return
	}
	if n := len(p.finishedAt); p.streaks == nil || n > 0 && now-p.finishedAt[n-1] > time.Second {
		p.streaks, p.short = map[state.Class]int{}, map[state.Class]bool{}
	}
	if now-e.heldAt >= recentStartWindow {
		delete(p.streaks, e.class)
		delete(p.short, e.class)
		return
	}
	if p.streaks[e.class]++; p.streaks[e.class] == shortCalls {
		p.short[e.class] = true
	}
	p.finishedAt = append(p.finishedAt[max(len(p.finishedAt)+1-maxPrefetch, 0):], now)
}

// quota returns the number of executions that may be withheld.
func (p *prefetch) quota(now time.Duration) int {
	old, _ := slices.BinarySearch(p.finishedAt, now-prefetchWindow)
	return len(p.finishedAt) - old
}

// addTo counts the withheld executions as running.
func (p *prefetch) addTo(soft *query.SoftSession) {
	for _, w := range p.withheld {
		if soft.Running++; w.root {
			soft.Roots++
		}
	}
}

// beginBatch returns the soft state for a batch, and the executions that it must first unassign.
func (a *agents) beginBatch(requests []core.Request) (query.Soft, []state.ExecutionID) {
	now, view := a.l.Clock(), a.l.Store.View()
	a.mu.Lock()
	defer a.mu.Unlock()
	if slices.ContainsFunc(requests, scheduler.EndsPrefetch) {
		a.prefetchFrom = now + prefetchWindow
	}
	clear(a.resent)
	for _, k := range a.conns {
		if len(k.withheld) > 0 && (now < a.prefetchFrom || now >= k.withheld[0].since+prefetchTimeout) {
			a.takeBackLocked(k)
		}
	}
	soft := a.softLocked()
	for id, k := range a.conns {
		if room := k.quota(now) - len(k.withheld); room > 0 && now >= a.prefetchFrom {
			session := soft.Sessions[id]
			session.Prefetch, session.Short = room, maps.Clone(k.short)
			soft.Sessions[id] = session
		}
	}
	maps.DeleteFunc(a.returning, func(id state.ExecutionID, _ bool) bool {
		e := view.Execution(id)
		return e == nil || e.Session == "" || e.Result != nil
	})
	return soft, slices.SortedFunc(maps.Keys(a.returning), func(x, y state.ExecutionID) int {
		return cmp.Or(cmp.Compare(x.Run, y.Run), cmp.Compare(x.Step, y.Step))
	})
}

// untilTakeBack returns the time until a batch has to unassign something, or limit if that is less.
func (a *agents) untilTakeBack(limit time.Duration) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.returning) > 0 {
		return 0
	}
	for _, k := range a.conns {
		if len(k.withheld) > 0 {
			limit = min(limit, k.withheld[0].since+prefetchTimeout-a.l.Clock())
		}
	}
	return limit
}

// takeBackLocked has the next batch unassign what is withheld from an agent.
func (a *agents) takeBackLocked(k *agentConn) {
	for _, w := range k.withheld {
		a.returning[w.id] = true
		a.l.wakeUp()
	}
	k.withheld, k.finishedAt = nil, nil
}

// handlePrefetchedLocked withholds an execution whose assignment has been committed.
func (a *agents) handlePrefetchedLocked(view *state.View, event core.Event) {
	k, e := a.conns[event.Session], view.Execution(event.Execution)
	switch {
	case e == nil || a.resent[event.Execution] || a.returning[event.Execution]:
	case k == nil:
		a.returning[event.Execution] = true
	default:
		delete(k.unconfirmed, event.Execution)
		k.withheld = append(k.withheld, withheldExecution{event.Execution, e.Tier == state.TierRoot, a.l.Clock()})
		a.fillSlotsLocked(k)
	}
}

// fillSlotsLocked sends an agent a withheld execution for each of its free slots.
func (a *agents) fillSlotsLocked(k *agentConn) {
	if len(k.withheld) == 0 {
		return
	}
	view := a.l.Store.View()
	for s := view.Session(k.session); s != nil && k.soft.Running < s.Slots && len(k.withheld) > 0; k.withheld = k.withheld[1:] {
		if e := a.handleAssignedLocked(view, core.Event{Session: k.session, Execution: k.withheld[0].id}); e != nil {
			e.prefetched = true
		}
	}
}

// isStocked reports whether the agent has enough withheld executions to stay busy during a commit.
func (p *prefetch) isStocked(now time.Duration) bool { return len(p.withheld) > p.quota(now)/8 }

// findSurplus returns the executions that an agent lacks and has no slot for, because they were
// prefetched.
func (k *agentConn) findSurplus(view *state.View, known map[string]bool, freeSlots int) map[state.ExecutionID]bool {
	var optional []state.ExecutionID
	for e := range view.Assigned(k.session) {
		switch {
		case known[e.ID().String()]:
		case query.MayPrefetch(view, e) && view.Hold(e) == nil && k.shared.SharingOf(view, e).Calls == 0:
			optional = append(optional, e.ID())
		default:
			freeSlots--
		}
	}
	surplus := map[state.ExecutionID]bool{}
	for _, id := range optional[min(max(freeSlots, 0), len(optional)):] {
		surplus[id] = true
	}
	return surplus
}

// confirmHello is called when an agent sends more frames on conn, which shows that it has not used
// another connection since its Hello.
func (a *agents) confirmHello(session string, conn wire.Conn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if k := a.conns[session]; k != nil && k.conn == conn && len(k.unconfirmed) > 0 {
		maps.Copy(a.returning, k.unconfirmed)
		k.unconfirmed = nil
		a.l.wakeUp()
	}
}
