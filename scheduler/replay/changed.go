package replay

import (
	"cmp"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// changedCalls tracks the calls from before a change that this attempt has not made again.
type changedCalls struct {
	change    string // as in calls.History
	unmatched callSet
	allOwed   bool // they are all in owedCalls too
	// byTarget counts the unmatched calls by their own and their nested targets. exclusiveByTarget
	// counts those that are Exclusive.
	byTarget, exclusiveByTarget map[string]int
	gone                        int // the number of unmatched calls whose targets no longer exist
	// steps lists the calls that byTarget has counted, oldest first. Matched ones are removed lazily.
	// unmapped lists those with state.NoMap.
	steps, unmapped map[string][]int
	// skippable lists the Exclusive calls whose targets still exist, oldest first. Once a later call is
	// matched, they count as removed instead of replaced.
	skippable []int
	// reached is the highest step that has been matched.
	reached int
	// guarded has the calls.ChangedCall.Guarded of the matched calls, by target. They count until
	// the replay has passed last.
	guarded map[string]state.UnmatchedCall
	last    *calls.RecordedCall
	waiting map[string]int // the latest unmatched step of each target in calls.History.WaitingCalls
}

func newChangedCalls(h *calls.History) changedCalls {
	c := changedCalls{change: cmp.Or(h.Change, calls.ChangeOfCode), last: h.LastCall, allOwed: h.Strict}
	if c.change == calls.NoChange || len(h.ChangedCalls)+len(h.WaitingCalls) == 0 {
		return c
	}
	c.unmatched, c.byTarget, c.exclusiveByTarget, c.steps = callSet{}, map[string]int{}, map[string]int{}, map[string][]int{}
	c.guarded, c.waiting, c.unmapped = map[string]state.UnmatchedCall{}, map[string]int{}, map[string][]int{}
	for _, call := range h.ChangedCalls {
		c.unmatched[call.Step] = call
		c.allOwed = c.allOwed && !call.Passed
		c.count(call, 1)
		for _, target := range append([]string{call.Target}, call.Nested...) {
			c.steps[target] = append(c.steps[target], call.Step)
			if call.Map == state.NoMap {
				c.unmapped[target] = append(c.unmapped[target], call.Step)
			}
		}
		if call.Exclusive && !call.Gone {
			c.skippable = append(c.skippable, call.Step)
		}
	}
	slices.Sort(c.skippable)
	for _, call := range h.WaitingCalls {
		c.waiting[call.Target] = call.Step
	}
	return c
}

func (c *changedCalls) count(call calls.ChangedCall, n int) {
	for _, target := range call.Nested {
		c.byTarget[target] += n
	}
	if call.Gone {
		c.gone += n
	}
	if c.byTarget[call.Target] += n; call.Exclusive {
		c.exclusiveByTarget[call.Target] += n
	}
}

// remove stops comparing new calls with an earlier one.
func (c *changedCalls) remove(step int) {
	if call, ok := c.unmatched[step]; ok {
		delete(c.unmatched, step)
		c.count(call, -1)
	}
}

// match records that the attempt has made the call of a step.
func (c *changedCalls) match(step int) {
	maps.DeleteFunc(c.waiting, func(_ string, waiting int) bool { return waiting == step })
	call, ok := c.unmatched[step]
	if c.last != nil && c.last.Step == step {
		c.last = nil
	} else if !ok {
		return
	}
	c.remove(step)
	for _, nested := range call.Guarded {
		c.guarded[nested.Target] = nested
	}
	for c.reached = max(c.reached, step); len(c.skippable) > 0 && c.skippable[0] < step; c.skippable = c.skippable[1:] {
		if skipped, ok := c.unmatched[c.skippable[0]]; ok {
			c.exclusiveByTarget[skipped.Target]--
			skipped.Exclusive = false
			c.unmatched[skipped.Step] = skipped
		}
	}
}

// noteCall records that a call has the given step. If that is from after the change, it may have
// replaced the last earlier call.
func (c *changedCalls) noteCall(made *Call, step int) {
	if c.last != nil && step > c.last.Step && (made.Target == c.last.Target || len(c.unmatched) == 0) {
		c.last = nil
	}
}

// takeWaiting returns the step of a call from before a suspend() that a new call may have repeated, or
// 0. It returns each step once.
func (c *changedCalls) takeWaiting(newCall *Call) int {
	step := c.waiting[newCall.Target]
	delete(c.waiting, newCall.Target)
	return step
}

// oldestByTarget returns the oldest unmatched call of each target, except the later items of maps
// that are in progress.
func (c *changedCalls) oldestByTarget(run string, ahead []string) (oldest []state.UnmatchedCall) {
	if len(c.unmatched) == 0 {
		return nil
	}
	for _, target := range slices.Sorted(maps.Keys(c.steps)) {
		steps := c.dropMatched(c.steps, target)
		if len(steps) > 0 && isAhead(c.unmatched[steps[0]], ahead) {
			steps = c.dropMatched(c.unmapped, target)
		}
		if len(steps) > 0 {
			oldest = append(oldest, state.UnmatchedCall{Step: state.StepID{Run: run, Number: steps[0]}.String(), Target: target})
		}
	}
	return oldest
}

// dropMatched removes the matched steps from the start of the list of a target, and returns the rest.
func (c *changedCalls) dropMatched(lists map[string][]int, target string) []int {
	for len(lists[target]) > 0 && c.unmatched[lists[target][0]].Step == 0 {
		lists[target] = lists[target][1:]
	}
	return lists[target]
}

// mayBeRepeatedBy reports whether a new call may repeat an unmatched one.
func (c *changedCalls) mayBeRepeatedBy(newCall *Call) bool {
	for target, n := range c.exclusiveByTarget {
		if n > 0 && newCall.mustFollow(target) {
			return true
		}
	}
	// The later items of a map count too if its task was renamed.
	return c.byTarget[newCall.Target] > 0 || c.gone > 0
}

// nestedRepeatedBy returns a nested call that a new one may repeat, because the new one has its target
// and is inserted among the earlier calls. Its Step is "" if there is none.
func (c *changedCalls) nestedRepeatedBy(newCall *Call) state.UnmatchedCall {
	if c.last == nil || newCall.Target == c.last.Target || !newCall.mustFollow(c.last.Target) {
		return state.UnmatchedCall{}
	}
	return c.guarded[newCall.Target]
}

// isBefore reports whether the replay has yet to reach the earlier call of a step.
func (c *changedCalls) isBefore(step int) bool {
	return c.reached < step && c.unmatched[step].Step != 0
}

// repeatedBy returns the oldest unmatched call that a new call may repeat, of the same target if
// possible.
func (c *changedCalls) repeatedBy(newCall *Call) calls.ChangedCall {
	if c.byTarget[newCall.Target] > 0 {
		return c.unmatched.oldest(func(call calls.ChangedCall) bool { return IncludesTarget(call, newCall.Target) })
	}
	return c.unmatched.oldest(func(call calls.ChangedCall) bool {
		return call.Gone || call.Exclusive && newCall.mustFollow(call.Target)
	})
}

// IncludesTarget reports whether an earlier call or one of its nested calls has the target.
func IncludesTarget(call calls.ChangedCall, target string) bool {
	return call.Target == target || slices.Contains(call.Nested, target)
}
