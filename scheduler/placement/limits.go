package placement

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Limits tracks the concurrency limit, rate limit and current usage of each limit name. It is valid
// for a single state.
type Limits struct {
	*query.DeclaredLimits
	view *state.View
	now  int64
	// reserved holds the reservations, which Full counts as usage.
	reserved reservations
	running  map[query.LimitKey]int
	lent     map[query.LimitKey][]*loan             // the part of running that others may use; nil if there is none
	Starts   map[query.LimitKey]*state.RecentStarts // cache; includes the starts of this batch
	// reopensAt is the earliest log time at which a rate limit that was found exhausted allows
	// another start, or 0 if there is none.
	reopensAt    int64
	fingerprints map[state.Class]int64       // cache, by untagged class
	keepers      map[query.LimitKey]*keepers // cache, filled on demand
	withoutHold  map[query.LimitKey]int      // nil until a queue limit is checked
	allocations  Allocations                 // nil until a kept limit may have lapsed
}

// NewLimits returns the limits in v and counts the executions that hold them. now is log time.
func NewLimits(v *state.View, now int64) *Limits {
	l := &Limits{DeclaredLimits: query.NewDeclaredLimits(v), view: v, now: now,
		running: map[query.LimitKey]int{}, Starts: map[query.LimitKey]*state.RecentStarts{}, fingerprints: map[state.Class]int64{}}
	for h := range v.Holds() {
		l.Acquire(h.Workspace, h.Limits())
		if h.Lent {
			l.lend(h)
		}
	}
	return l
}

// startedBeforeLimit counts the running tasks of a Celery queue that do not hold its limit.
func (l *Limits) startedBeforeLimit(key query.LimitKey) int {
	if !query.IsQueueLimit(key.Name) {
		return 0
	}
	if l.withoutHold == nil {
		l.withoutHold = map[query.LimitKey]int{}
		for s := range l.view.Sessions() {
			for e := range l.view.Assigned(s.ID) {
				if e.Job.CeleryQueue == "" {
					continue
				}
				if h := l.view.Hold(e); h == nil || !slices.ContainsFunc(h.Limits(), query.IsQueueLimit) {
					l.withoutHold[query.LimitKey{Workspace: e.Workspace, Name: query.QueueLimitPrefix + e.Job.CeleryQueue}]++
				}
			}
		}
	}
	return l.withoutHold[key]
}

func (l *Limits) Acquire(workspace string, names []string) {
	for _, name := range names {
		l.running[query.LimitKey{Workspace: workspace, Name: name}]++
	}
}

// Full reports whether the named limit prevents another execution of a class from starting now.
func (l *Limits) Full(c state.Class, name string) bool {
	key := query.LimitKey{Workspace: c.Workspace, Name: name}
	used := l.Used(key) + l.reserved.permits[key] - l.lentTo(c, key)
	return used >= l.Bound(c.Workspace, name).MaxConcurrency || l.rateExhausted(c.Workspace, name)
}

// rateExhausted reports whether the rate of the named limit prevents another start now.
func (l *Limits) rateExhausted(workspace, name string) bool {
	key, bound := query.LimitKey{Workspace: workspace, Name: name}, l.Bound(workspace, name)
	at := l.NextStart(workspace, name)
	if n := l.reserved.tokens[key]; n > 0 {
		if n >= bound.Rate.Count {
			return true
		}
		at = NextAllowedStart(l.recentStarts(workspace, name), &state.Rate{Count: bound.Rate.Count - n, Period: bound.Rate.Period}, l.now)
	}
	if at > 0 {
		l.recordOpenTime(at)
	}
	return at > 0
}

// Closed reports whether a full limit that applies to the whole class prevents all its executions
// from starting.
func (l *Limits) Closed(c state.Class) bool {
	if c.KeepsLimits {
		return false
	}
	for _, d := range l.Targets()[c.Untagged()] {
		if len(d.Params) == 0 && l.Full(c, d.Name) {
			return true
		}
	}
	return l.gateClosed(c)
}

// gateClosed reports whether a class waits behind a limit that still applies to it and is full.
func (l *Limits) gateClosed(c state.Class) bool {
	applies := func(d state.DeclaredLimit) bool { return query.Covers(d.Name, c.BlockedBy) }
	if c.BlockedBy == "" {
		return false
	}
	isLimited := query.IsQueueLimit(c.BlockedBy) || slices.ContainsFunc(l.Targets()[c.Untagged()], applies)
	return isLimited && l.Full(c, c.BlockedBy)
}

// ReleaseHolds deletes the holds of executions that have no live process (../RULES.md 8).
func ReleaseHolds(b *core.Batch) {
	v := b.Scratch.View()
	for h := range v.Holds() {
		id, _ := state.ParseExecutionID(h.Execution)
		e := v.Execution(id)
		if e == nil { // archived or deleted
			e = &state.Execution{Run: id.Run, Step: id.Step, Attempt: id.Attempt, Session: h.Session, Result: &state.Result{}}
		}
		if e.Result == nil || !query.ProcessesExited(v, b.Soft, e) {
			continue
		}
		if b.Try(func(d *core.Decision) error { d.ReleaseHold(h, id); return nil }) != nil {
			b.Out.More = true
			return
		}
	}
}
