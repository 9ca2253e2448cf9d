package replay

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// How far a map has submitted its items depends on timing, so an earlier attempt may have got further.
// While a map has items left, its later items are therefore not owed, nor is what its generator does.

// isAhead reports whether a recorded call may be for the later items of a map of one of the targets.
func isAhead(call calls.ChangedCall, targets []string) bool {
	return call.Map != state.NoMap && slices.Contains(targets, call.Target)
}

// hasGenerator reports whether a map that has items left may read them from a generator.
func hasGenerator(ahead []string, sized bool) bool { return len(ahead) > 0 && !sized }

// mustFollow reports whether all recorded calls of another target are expected before c.
func (c *Call) mustFollow(target string) bool {
	return !c.ContinuesMap && !slices.Contains(c.Ahead, target)
}

// LeaveMaps handles the report, at the end of the function, of the maps that have items left, as in
// CallHints. calledByThreads lists the targets that their generators may have called.
func (a *Attempt) LeaveMaps(ahead []string, sized bool, calledByThreads []string) {
	a.ahead, a.sized, a.calledByThreads = ahead, sized, calledByThreads
	clear(a.mapped)
	clear(a.threaded)
}

// noteMap records what a call shows about the attempt's maps.
func (a *Attempt) noteMap(c *Call) {
	if c.Map != "" {
		a.mapped[c.Target] = true
	} else if c.Threaded && hasGenerator(c.Ahead, c.Sized) {
		a.threaded[c.Target] = true
	}
}

// isReached is like isOutsideMaps for a function that may not have ended. Any of its maps may then have
// items left.
func (a *Attempt) isReached(call calls.ChangedCall) bool {
	isLaterItem := call.Map != state.NoMap && a.mapped[call.Target]
	return a.isOutsideMaps(call) && !isLaterItem && !a.threaded[call.Target]
}

// isOutsideMaps reports whether a recorded call is independent of the maps that have items left.
func (a *Attempt) isOutsideMaps(call calls.ChangedCall) bool {
	return !isAhead(call, a.ahead) && !slices.Contains(a.calledByThreads, call.Target)
}

// startMap records that the attempt has made a call of a map.
func (o *owedCalls) startMap(c *Call) {
	if n := o.byMap[c.Map]; n > 0 && !o.startedMaps[c.Map] {
		o.startedMaps[c.Map] = true
		o.inStartedMaps[c.Target] += n
		o.startedTargets = append(o.startedTargets, c.Target)
	}
}

// aheadNow returns the Ahead hint of a request, together with the targets of the maps that other threads
// have started since. mapsBefore is the length of startedTargets at the time of the request.
func (o *owedCalls) aheadNow(ahead []string, mapsBefore int) []string {
	if mapsBefore == len(o.startedTargets) {
		return ahead
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(ahead, o.startedTargets[mapsBefore:]))))
}

// inOtherMaps returns the number of unmatched calls of c's target that belong to other started maps.
func (o *owedCalls) inOtherMaps(c *Call) int { return o.inStartedMaps[c.Target] - o.byMap[c.Map] }
