package calls

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// After suspend(), a function observes everything anew, so even unchanged code makes other calls. An
// earlier call therefore counts only after a change, and only as far as the run shows that the
// function would have made it again. See "Strict runs" in scheduler/replay/DESIGN.md.

// polling is what the attempts that called suspend() show about their calls.
type polling struct {
	// suspendedAt is the latest such attempt, or 0.
	suspendedAt int
	// standings has the calls up to that attempt, by step.
	standings map[int]standing
	// varies holds the targets that were called with other arguments after a suspend().
	varies map[string]bool
}

// standing is how a call is compared with new ones.
type standing int

const (
	standingCompared standing = iota // a strict run stops before it repeats the call
	standingObserved                 // it has followed an observation, so it counts only if it has a declared effect
	standingWaiting                  // it has followed the last observation, so it may be part of the wait
	standingIgnored
)

// noteSuspension classifies the calls and decisions so far, before the observations of the attempt
// that has called suspend() are discarded.
func (r *replay) noteSuspension(e *state.Execution) {
	fresh := r.polledAt
	for _, o := range r.observed {
		if o.Kind != state.ObservedCall && o.Kind != state.ObservedDeadline {
			fresh = append(fresh, position{o.at.attempt, o.at.request - 1}) // it precedes that request
		}
	}
	r.polledAt = nil
	standingAt := func(position) standing { return standingCompared }
	if len(fresh) > 0 {
		first, last := slices.MinFunc(fresh, position.compare), slices.MaxFunc(fresh, position.compare)
		standingAt = func(at position) standing {
			if at.compare(last) > 0 {
				return standingWaiting
			} else if at.compare(first) > 0 {
				return standingObserved
			}
			return standingCompared
		}
	}
	r.decisions.noteSuspension(r.changed.polling.suspendedAt, r.changed.skipsChange(e), standingAt)
	r.changed.noteSuspension(e, standingAt)
}

// skipsChange returns a function that reports whether no change lies between an attempt and e.
func (c *changedCalls) skipsChange(e *state.Execution) func(attempt int) bool {
	return func(attempt int) bool { return attempt >= c.changedAt || e.Attempt < c.changedAt }
}

func (c *changedCalls) noteSuspension(e *state.Execution, standingAt func(position) standing) {
	if !c.active {
		return
	}
	p, unchangedSince := &c.polling, c.skipsChange(e)
	if p.standings == nil {
		p.standings, p.varies = map[int]standing{}, map[string]bool{}
	}
	c.calls = slices.DeleteFunc(c.calls, func(call positionedCall) bool {
		before, isEarlier := p.standings[call.Number]
		switch attempt := c.madeIn[call.Number]; {
		case attempt <= p.suspendedAt && (unchangedSince(attempt) || before != standingCompared): // it was not made again
			c.dropped[call.Number], p.varies[call.Target] = true, true
			delete(p.standings, call.Number)
			return true
		case !isEarlier:
			p.standings[call.Number] = standingAt(call.at)
		case before == standingObserved && attempt > p.suspendedAt: // so its arguments are stable
			p.standings[call.Number] = standingCompared
		}
		return false
	})
	p.suspendedAt = e.Attempt
	clear(c.owedSince)
}

// standingOf returns how the next attempt compares a call with new ones.
func (c *changedCalls) standingOf(v *state.View, call positionedCall) standing {
	p, attempt := &c.polling, c.madeIn[call.Number]
	switch s := p.standings[call.Number]; {
	case attempt > p.suspendedAt:
		return standingCompared
	case attempt >= c.changedAt, s != standingCompared && p.varies[call.Target]:
		return standingIgnored
	case s == standingObserved && slices.ContainsFunc(query.EffectsOf(v, call.Step), func(e query.Effect) bool { return e.Declared }):
		return standingCompared
	case s == standingObserved:
		return standingWaiting
	default:
		return s
	}
}
