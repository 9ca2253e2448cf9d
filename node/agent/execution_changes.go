package agent

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler"
)

// changedCalls tracks the calls that different code has made, and that this attempt has not made
// again. New code may add and remove calls, so only a new call that may repeat one of them counts as
// a divergence.
type changedCalls struct {
	unmatched map[int]scheduler.ChangedCall // by step number
	// byTarget counts the unmatched calls by their own and their nested targets. exclusiveByTarget
	// counts those that are Exclusive.
	byTarget, exclusiveByTarget map[string]int
}

func newChangedCalls(calls []scheduler.ChangedCall) (c changedCalls) {
	if len(calls) == 0 {
		return c
	}
	c = changedCalls{map[int]scheduler.ChangedCall{}, map[string]int{}, map[string]int{}}
	for _, call := range calls {
		c.unmatched[call.Step] = call
		c.count(call, 1)
	}
	return c
}

func (c *changedCalls) count(call scheduler.ChangedCall, n int) {
	for _, target := range call.Nested {
		c.byTarget[target] += n
	}
	if c.byTarget[call.Target] += n; call.Exclusive {
		c.exclusiveByTarget[call.Target] += n
	}
}

func (c *changedCalls) match(step int) {
	if call, ok := c.unmatched[step]; ok {
		delete(c.unmatched, step)
		c.count(call, -1)
	}
}

// mayBeRepeatedBy reports whether a new call may repeat an unmatched one.
func (c *changedCalls) mayBeRepeatedBy(newCall *call) bool {
	for target, n := range c.exclusiveByTarget {
		if n > 0 && newCall.mustFollow(target) {
			return true
		}
	}
	return c.byTarget[newCall.Target] > 0
}

// mustFollow reports whether the recorded calls of another target are expected before c. Those of
// a map are not, because their number so far depends on timing.
func (c *call) mustFollow(target string) bool {
	return !c.ContinuesMap && !slices.Contains(c.Ahead, target)
}

// repeatedBy returns the oldest unmatched call that a new call may repeat, of the same target if
// possible.
func (c *changedCalls) repeatedBy(newCall *call) scheduler.ChangedCall {
	if c.byTarget[newCall.Target] > 0 {
		return c.oldest(func(call scheduler.ChangedCall) bool { return includesTarget(call, newCall.Target) })
	}
	return c.oldest(func(call scheduler.ChangedCall) bool { return call.Exclusive && newCall.mustFollow(call.Target) })
}

func includesTarget(call scheduler.ChangedCall, target string) bool {
	return call.Target == target || slices.Contains(call.Nested, target)
}

// oldest returns the oldest unmatched call that satisfies the filter. Its Step is 0 if there is none.
func (c *changedCalls) oldest(filter func(scheduler.ChangedCall) bool) (first scheduler.ChangedCall) {
	for _, call := range c.unmatched {
		if (first.Step == 0 || call.Step < first.Step) && filter(call) {
			first = call
		}
	}
	return first
}

// describeRepetition explains why a strict execution has stopped, and how to continue.
func (e *execution) describeRepetition(earlier scheduler.ChangedCall, recorded, actual scheduler.Call) string {
	oldCode := "restore the old code and run 'coflux runs rerun " + e.run + "'"
	if e.assign.Code != "" {
		oldCode = "run 'coflux runs rerun --same-version " + e.run + "'"
	}
	reason := ""
	switch {
	case earlier.Target == actual.Target && earlier.Items > 1:
		reason = fmt.Sprintf("The earlier call is a batch of %d items of a map. If one item differs, all of them run again, and so may later batches. "+
			"To correct a failed item instead, restore the items and use 'coflux runs repair' on its step.\n", earlier.Items)
	case earlier.Target == actual.Target:
	case includesTarget(earlier, actual.Target):
		reason = fmt.Sprintf("%s has already called %s.\n", earlier.Target, actual.Target)
	default:
		reason = fmt.Sprintf("%s no longer exists, or it or one of its calls has restart=False, so any new call before it could be its replacement.\n", earlier.Target)
	}
	return fmt.Sprintf("%s was stopped: its code has changed, and a new call may repeat an earlier one.\n%s%s"+
		"The new call was not started. To continue with the old code, %s. %s",
		e.assign.Target, compareCalls(recorded, actual), reason, oldCode, e.describeChoices(earlier.Step, true))
}

// describeChoices explains how to get past a call that differs from that of a step.
func (e *execution) describeChoices(step int, reusable bool) string {
	choices := "To make the new call, run 'coflux runs rerun --accept-changes " + e.run + "'."
	if reusable {
		choices = "If both calls mean the same, use the earlier result with 'coflux runs rerun --reuse " + e.stepName(step) + " " + e.run + "'. " + choices
	}
	return choices
}

// warnIfChanged warns if changed code has not made an earlier call again. complete is as in
// warnIfDiverged.
func (e *execution) warnIfChanged(complete bool) {
	e.a.mu.Lock()
	var first scheduler.ChangedCall
	others := 0
	if h := e.history; h != nil && (complete || h.mayHaveDiverged) && !e.reported {
		first, others = h.changed.oldest(func(scheduler.ChangedCall) bool { return true }), len(h.changed.unmatched)-1
	}
	e.a.mu.Unlock()
	if first.Step == 0 {
		return
	}
	calls := e.readCalls(first.Step)
	if calls == nil {
		calls = &scheduler.Calls{Recorded: scheduler.Call{Target: first.Target}}
	}
	msg := "The code of " + e.assign.Target + " has changed, and "
	if now := calls.Replacement; now != nil && !e.history.strict && (first.Exclusive || includesTarget(first, now.Target)) {
		msg += "a new call may have repeated an earlier one.\n" + compareCalls(calls.Recorded, *now) + "With strict=True, the run stops before such a call starts."
	} else {
		msg += "it has not made this earlier call again: " + preview.Call(calls.Recorded.Target, calls.Recorded.Arguments) + "."
	}
	if others > 0 {
		msg += fmt.Sprintf(" Other earlier calls that it has not made again: %d.", others)
	}
	e.warn(msg)
}
