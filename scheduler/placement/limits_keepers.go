package placement

import (
	"math"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file counts kept limits for placement (../RULES.md 17).

// keepers holds the steps that keep one limit.
type keepers struct {
	active []*state.KeptLimit
	// lapsed holds those that have timed out. They count again if a node can run them before another
	// execution takes their place.
	lapsed []*state.KeptLimit
}

// keepersOf returns the steps that keep a limit. They are read only for names that are in demand, so
// waiting steps add nothing to the cost of other work.
func (l *Limits) keepersOf(key query.LimitKey) *keepers {
	k := l.keepers[key]
	if k != nil {
		return k
	}
	k = &keepers{}
	if l.keepers == nil {
		l.keepers = map[query.LimitKey]*keepers{}
	}
	l.keepers[key] = k
	for row := range l.view.KeptLimits(key.Workspace, key.Name) {
		lapsesAt := row.QueuedAt + core.KeptLimitTimeout
		switch {
		case row.QueuedAt == 0:
		case lapsesAt > l.now:
			l.recordOpenTime(lapsesAt)
		case !l.canResume(row):
			k.lapsed = append(k.lapsed, row)
			continue
		}
		k.active = append(k.active, row)
	}
	return k
}

// canResume reports whether a node could run the attempt that keeps a limit, given a free slot.
// Resources that are in use count as missing, because their holders may be waiting for the limit.
func (l *Limits) canResume(k *state.KeptLimit) bool {
	if l.allocations == nil {
		l.allocations = NewAllocations(l.view)
	}
	e := keeperOf(l.view, k)
	return slices.ContainsFunc(eligibleSessions(l.view, e), func(s *state.Session) bool {
		_, ok := l.allocations.findGrant(s, query.NeedsOf(s, e.Class()))
		return ok
	})
}

func keeperOf(v *state.View, k *state.KeptLimit) *state.Execution {
	id, _ := state.ParseExecutionID(k.Execution)
	return v.Execution(id)
}

// Used returns the number of executions and steps that count toward a concurrency limit.
func (l *Limits) Used(key query.LimitKey) int {
	if l.Bound(key.Workspace, key.Name).MaxConcurrency == math.MaxInt {
		return l.running[key]
	}
	return l.running[key] + len(l.keepersOf(key).active) + l.startedBeforeLimit(key)
}

// FirstFull returns the first of names whose limit prevents e from starting, or "". A limit that
// e keeps does so only through its rate, or if it was set to 0.
func (l *Limits) FirstFull(e *state.Execution, names []string) string {
	for _, name := range names {
		if !slices.Contains(e.KeptLimits, name) {
			if l.Full(e.Class(), name) || (query.IsQueueLimit(name) && l.MustFollow(e) != nil) {
				return name
			}
		} else if l.Bound(e.Workspace, name).MaxConcurrency == 0 || l.rateExhausted(e.Workspace, name) {
			return name
		}
	}
	return ""
}

// keeperMustWait reports whether e keeps limits, and a limit prevents it from starting. It never
// waits behind a gate, which its own limits could keep closed.
func (l *Limits) keeperMustWait(e *state.Execution) bool {
	return len(e.KeptLimits) > 0 && l.FirstFull(e, l.NamesFor(e)) != ""
}

// lapsedToTake returns the lapsed rows whose places e takes by starting, one for each step.
func (l *Limits) lapsedToTake(e *state.Execution, names []string) (taken []*state.KeptLimit) {
	for _, name := range names {
		key, limit := query.LimitKey{Workspace: e.Workspace, Name: name}, l.Bound(e.Workspace, name).MaxConcurrency
		if limit == math.MaxInt || slices.Contains(e.KeptLimits, name) {
			continue
		}
		lapsed := l.keepersOf(key).lapsed
		alreadyTaken := slices.ContainsFunc(lapsed, func(k *state.KeptLimit) bool {
			return slices.ContainsFunc(taken, func(other *state.KeptLimit) bool { return other.Execution == k.Execution })
		})
		if len(lapsed) > 0 && !alreadyTaken && l.Used(key)+len(lapsed) >= limit {
			taken = append(taken, lapsed[0])
		}
	}
	return taken
}

// forgetKeeper stops counting the limits that an execution kept.
func (l *Limits) forgetKeeper(e *state.Execution) {
	for _, name := range e.KeptLimits {
		k, id := l.keepersOf(query.LimitKey{Workspace: e.Workspace, Name: name}), e.ID().String()
		isOwn := func(row *state.KeptLimit) bool { return row.Execution == id }
		k.active, k.lapsed = slices.DeleteFunc(k.active, isOwn), slices.DeleteFunc(k.lapsed, isOwn)
	}
}

// KeepsSuffix returns a sentence about the limits that e keeps, to append to the reason for its
// wait, or "".
func KeepsSuffix(e *state.Execution) string {
	if len(e.KeptLimits) == 0 {
		return ""
	}
	return ". Meanwhile, it keeps " + query.DescribeLimits(e.KeptLimits)
}
