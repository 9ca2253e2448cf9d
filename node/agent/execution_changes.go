package agent

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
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
	// steps lists the calls that byTarget has counted, oldest first. Matched ones are removed lazily.
	steps map[string][]int
}

func newChangedCalls(calls []scheduler.ChangedCall) (c changedCalls) {
	if len(calls) == 0 {
		return c
	}
	c = changedCalls{map[int]scheduler.ChangedCall{}, map[string]int{}, map[string]int{}, map[string][]int{}}
	for _, call := range calls {
		c.unmatched[call.Step] = call
		c.count(call, 1)
		for _, target := range append([]string{call.Target}, call.Nested...) {
			c.steps[target] = append(c.steps[target], call.Step)
		}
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

// oldestByTarget returns the oldest unmatched call of each target, except the targets of maps that
// are in progress.
func (c *changedCalls) oldestByTarget(run string, ahead []string) (calls []state.UnmatchedCall) {
	if len(c.unmatched) == 0 {
		return nil
	}
	for _, target := range slices.Sorted(maps.Keys(c.steps)) {
		steps := c.steps[target]
		for len(steps) > 0 && c.unmatched[steps[0]].Step == 0 {
			steps = steps[1:]
		}
		if c.steps[target] = steps; len(steps) > 0 && !slices.Contains(ahead, c.unmatched[steps[0]].Target) {
			calls = append(calls, state.UnmatchedCall{Step: state.StepID{Run: run, Number: steps[0]}.String(), Target: target})
		}
	}
	return calls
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
	// The result of a call with other items, or of a task that has made the call, is not a substitute.
	reusable := !earlier.Failed && !slices.Contains(earlier.Nested, actual.Target) && !hasOtherItems(earlier, actual.Target)
	reason, choices := "", e.describeChoices(earlier.Step, reusable)
	switch {
	case earlier.Unrunnable:
		reason = fmt.Sprintf("The earlier call has not finished, and %s no longer exists. It may have started before it was interrupted.\n", earlier.Target)
		choices = "To make the new call instead, run 'coflux runs cancel " + e.stepName(earlier.Step) + "', and then 'coflux runs rerun --accept-changes " + e.run + "'."
	case earlier.Target == actual.Target && earlier.Items > 1:
		reason = fmt.Sprintf("The earlier call is a batch of %d items of a map. If one item differs, all of them run again, and so may later batches. "+
			"To correct a failed item instead, restore the items and use 'coflux runs repair %s'.\n", earlier.Items, e.run)
	case earlier.Target == actual.Target:
	case includesTarget(earlier, actual.Target):
		reason = fmt.Sprintf("%s has already called %s.\n", earlier.Target, actual.Target)
	case earlier.Gone:
		reason = fmt.Sprintf("%s no longer exists, so any new call before it could be its replacement.\n", earlier.Target)
	default:
		reason = fmt.Sprintf("%s or one of its calls has restart=False, so any new call before it could be its replacement.\n", earlier.Target)
	}
	return fmt.Sprintf("%s was stopped: its code has changed, and a new call may repeat an earlier one.\n%s%s"+
		"The new call was not started. To continue with the old code, %s. %s",
		e.assign.Target, compareCalls(recorded, actual), reason, e.describeOldCode(e.run), choices)
}

// hasOtherItems reports whether an earlier batch can differ from a new call of target only in its items.
func hasOtherItems(earlier scheduler.ChangedCall, target string) bool {
	return earlier.Items > 1 && earlier.Target == target && !earlier.Gone
}

// describeOldCode explains how to continue a run with the code that made its earlier calls.
func (e *execution) describeOldCode(run string) string {
	if e.assign.Code == "" {
		return "restore the old code and run 'coflux runs rerun " + run + "'"
	}
	return "run 'coflux runs rerun --same-version " + run + "'"
}

// failExtracted fails the execution because its new call may repeat a call of one of its callers. It
// is called only from the effects queue.
func (e *execution) failExtracted(c *call, step string) {
	id, _ := state.ParseStepID(step)
	recorded := scheduler.Call{Target: c.Target}
	if calls := e.readCallsOf(id); calls != nil {
		recorded = calls.Recorded
	}
	e.failChanged(fmt.Sprintf("%s was stopped: the code has changed, and a new call may repeat one that a caller made earlier (step %s).\n%s"+
		"The new call was not started. To continue with the old code, %s. To make the new call, even if that repeats an effect, run 'coflux runs rerun --accept-changes %s'.",
		e.assign.Target, step, compareCalls(recorded, callOf(c.SubmitStep)), e.describeOldCode(id.Run), id.Run))
}

// failIfContinuingEarly fails a strict workflow that calls continue_as_new() before it has made all
// earlier calls again, because the next run could repeat them. It is called only from the effects queue.
func (e *execution) failIfContinuingEarly() bool {
	e.a.mu.Lock()
	var first scheduler.ChangedCall
	if h := e.history; h != nil && h.strict {
		first = h.changed.oldest(func(scheduler.ChangedCall) bool { return true })
	}
	e.a.mu.Unlock()
	if first.Step == 0 {
		return false
	}
	recorded := scheduler.Call{Target: first.Target}
	if calls := e.readCalls(first.Step); calls != nil {
		recorded = calls.Recorded
	}
	e.failChanged(fmt.Sprintf("%s was stopped: its code has changed, and the next run may repeat an earlier call.\n  before: %s\n  now:    continue_as_new()\n"+
		"The next run was not started. To continue with the old code, %s. To start it, even if that repeats an effect, run 'coflux runs rerun --accept-changes %s'.",
		e.assign.Target, preview.Call(recorded.Target, recorded.Arguments), e.describeOldCode(e.run), e.run))
	return true
}

// stopWithCallee fails a strict execution if a call that it waits for was stopped on changed code, and
// reports whether it did so. An except clause would otherwise treat the stop as a failure of the call.
func (e *execution) stopWithCallee(r *state.Result) bool {
	if r == nil || r.Error == nil || r.Reason != scheduler.ReasonChangedCode {
		return false
	}
	e.a.mu.Lock()
	strict := e.history != nil && e.history.strict
	e.a.mu.Unlock()
	if !strict {
		return false
	}
	message := r.Error.Message
	if !strings.Contains(message, e.run) {
		message += "\nTo continue its caller too, rerun " + e.run + " instead, with the same flags."
	}
	e.do(func() { e.failChanged(message) })
	return true
}

// describeChoices explains how to get past a call that differs from that of a step.
func (e *execution) describeChoices(step int, reusable bool) string {
	choices := "To make the new call, even if that repeats an effect, run 'coflux runs rerun --accept-changes " + e.run + "'."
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
