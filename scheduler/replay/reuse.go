package replay

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// CallTimeout handles the expiry of Decision.CallTimer. A held call gets the result of the next reusable
// call, or the attempt stops.
func (a *Attempt) CallTimeout() (d Decision) {
	i := a.reusingCall()
	if !a.isStalled() || i < 0 || !a.canReuse(a.held[i]) {
		return Decision{Stop: a.HeldConflict()}
	}
	c, earlier := a.held[i], a.reusable[0]
	earlier.Failed, earlier.KeyRead = a.earlier(earlier.Step).Failed, a.earlier(earlier.Step).KeyRead
	d.Warning = &Conflict{Kind: ReusesCall, Call: c, Earlier: earlier}
	a.held, c.Replay.Reuse = slices.Delete(a.held, i, i+1), earlier.Step
	a.send(&d, c)
	return d
}

// reusingCall returns the index of the held call for which the next reusable call is meant, or -1. That is
// the call that an error has shown. If its arguments have changed again, only the order identifies it.
func (a *Attempt) reusingCall() int {
	if len(a.reusable) == 0 || len(a.held) == 0 {
		return -1
	}
	next := a.reusable[0]
	if i := a.shownCall(); i >= 0 || next.OnlyFor != "" {
		return i
	}
	isOnlyCandidate := next.Shown == "" && len(a.held) == 1 && a.countUnmatched(next.Target) <= 1
	if a.held[0].Threaded && !isOnlyCandidate {
		return -1
	}
	if next.Shown != "" && !a.resembles(a.held[0], next) {
		return -1
	}
	return 0
}

// resembles reports whether a call may be an earlier one with other arguments, or with a renamed task.
func (a *Attempt) resembles(c *Call, earlier calls.ChangedCall) bool {
	if isLaterItem := earlier.Map != "" && earlier.Map != state.NoMap; isLaterItem {
		return c.ContinuesMap && c.Target == earlier.Target
	}
	return c.Target == earlier.Target || a.earlier(earlier.Step).Gone
}

// shownCall returns the index of the held call to which the next reusable call is bound, or -1.
func (a *Attempt) shownCall() int {
	hash := cmp.Or(a.reusable[0].OnlyFor, a.reusable[0].Shown)
	return slices.IndexFunc(a.held, func(c *Call) bool { return hash != "" && a.callHash(c) == hash })
}

func (a *Attempt) countUnmatched(target string) int {
	return max(a.owed.byTarget[target], a.exempt.byTarget[target])
}

// canReuseNow reports whether a held call can get a reusable result without waiting for a better match.
func (a *Attempt) canReuseNow() bool {
	return a.reusingCall() >= 0 && (a.reusable[0].Shown == "" || a.shownCall() >= 0)
}

// canReuse reports whether the next reusable call fits c. A batch needs a result for the same items.
func (a *Attempt) canReuse(c *Call) bool {
	return a.reusable[0].Items == c.Items && !hasOtherItems(a.earlier(a.reusable[0].Step), c.Target)
}
