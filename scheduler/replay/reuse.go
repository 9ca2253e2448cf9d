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
	i, earlier := a.nextReuse()
	if !a.isStalled() || i < 0 || !a.canReuse(a.held[i], earlier) {
		return Decision{Stop: a.HeldConflict()}
	}
	c := a.held[i]
	earlier.Failed, earlier.KeyRead = a.earlier(earlier.Step).Failed, a.earlier(earlier.Step).KeyRead
	d.Warning = &Conflict{Kind: ReusesCall, Call: c, Earlier: earlier}
	a.held, c.Replay.Reuse = slices.Delete(a.held, i, i+1), earlier.Step
	a.send(&d, c)
	return d
}

// nextReuse returns the index of a held call and the earlier call whose result is meant for it, or -1. That
// is the call that an error has shown. If its arguments have changed again, only the order identifies it.
func (a *Attempt) nextReuse() (held int, earlier calls.ChangedCall) {
	if len(a.reusable) == 0 || len(a.held) == 0 {
		return -1, earlier
	}
	next := a.reusable[0]
	if i := a.shownCall(); i >= 0 || next.OnlyFor != "" {
		return i, next
	}
	if next.Offered && next.Shown == "" {
		if held = a.firstHeldInPlaceOf(next); held < 0 {
			return -1, earlier
		}
	}
	first := a.held[held]
	isOnlyCandidate := next.Shown == "" && a.isOnlyCandidate(next.Target)
	if first.Threaded && !isOnlyCandidate {
		return -1, earlier
	}
	if own := a.owedBefore(first); own.Target == first.Target && own.Step != next.Step {
		if own.Original != 0 { // a user has already reused it, and its arguments vary
			own.Items = own.OriginalItems
			return held, own
		}
		if next.Offered {
			return -1, earlier
		}
	}
	if next.Shown != "" && !a.resembles(first, next) {
		return -1, earlier
	}
	return held, next
}

// firstHeldInPlaceOf returns the index of the first held call that may be an earlier one with other
// arguments, or -1. How far a map gets depends on timing, so the order alone cannot identify its later items.
func (a *Attempt) firstHeldInPlaceOf(earlier calls.ChangedCall) int {
	return slices.IndexFunc(a.held, func(c *Call) bool {
		switch {
		case !c.ContinuesMap || c.Map == "" || earlier.Map == "":
			return true
		case earlier.Map == state.NoMap:
			return false
		default:
			return c.Map == earlier.Map || a.reusedMaps[c.Map]
		}
	})
}

// isOnlyCandidate reports whether one call is held, and at most one of a target is unmatched, so that the
// order of threads does not matter.
func (a *Attempt) isOnlyCandidate(target string) bool {
	return len(a.held) == 1 && max(a.owed.byTarget[target], a.changed.byTarget[target]) <= 1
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

// canReuseNow reports whether a held call can get a reusable result without waiting for a better match.
func (a *Attempt) canReuseNow() bool {
	i, _ := a.nextReuse()
	return i >= 0 && (a.reusable[0].Shown == "" || a.shownCall() >= 0)
}

// canReuse reports whether an earlier call fits c. A batch needs a result for the same items.
func (a *Attempt) canReuse(c *Call, earlier calls.ChangedCall) bool {
	return earlier.Items == c.Items && !hasOtherItems(a.earlier(earlier.Step), c.Target)
}
