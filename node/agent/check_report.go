package agent

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
)

// report compares a replay that has ended with the earlier attempts.
func (c *check) report(ctx context.Context, e *execution, end *state.Result) wire.CheckReport {
	c.agent.mu.Lock()
	repeating, step := c.findRepetition(e.history)
	if repeating == nil {
		step = e.history.firstMissing()
	}
	ops := &e.history.operations
	operation := cmp.Or(ops.firstMissing(""), ops.oldest(ops.changed, ""), e.history.contradicted(true))
	conflict, deadlineLost := c.describeOtherConflict(e.history), e.history.deadlineLost
	c.agent.mu.Unlock()
	var recorded scheduler.Call
	if step != 0 {
		call := c.readCall(ctx, e, step)
		if call == nil {
			return checkInterrupted
		}
		recorded = *call
	}
	missing := preview.Call(recorded.Target, recorded.Arguments)
	report := wire.CheckReport{Step: step}
	switch {
	case repeating != nil:
		report.Status, report.Message = wire.CheckRepeats, "A new call may repeat an earlier one.\n"+compareCalls(recorded, callOf(repeating))+consequence(e.history.strict)
	case end.Error != nil && end.Error.Type == scheduler.ErrorNondeterminism:
		report = wire.CheckReport{Status: wire.CheckRepeats, Message: end.Error.Message}
	case conflict != "":
		report = wire.CheckReport{Status: wire.CheckRepeats, Message: conflict + consequence(e.history.strict)}
	case end.Type == state.ResultError:
		report = wire.CheckReport{Status: wire.CheckFails, Message: fmt.Sprintf("The workflow fails with %s: %s", end.Error.Type, preview.FirstLine(end.Error.Message))}
	case end.Type != state.ResultValue && end.Type != state.ResultSuspended:
		report = wire.CheckReport{Status: wire.CheckUnknown, Message: "The replay did not finish: " + cmp.Or(end.Reason, end.Type.String())}
	case step == 0 && operation != nil:
		report.Status, report.Message = wire.CheckDiffers, "The workflow has not made this earlier operation again: "+formatOperation(*operation)
	case step == 0 && deadlineLost:
		report.Status, report.Message = wire.CheckDiffers, "A timeout that is running would start again, because its length or the function that sets it has changed."
	case step == 0:
		report.Status = wire.CheckMatches
	case end.Type == state.ResultValue:
		report.Status, report.Message = wire.CheckDiffers, "The workflow returns without making this earlier call: "+missing
	case len(c.newCalls) > 0:
		report.Status, report.Message = wire.CheckDiffers, "A new call comes before an earlier one, or replaces it. A check cannot see past a new call.\n"+
			compareCalls(recorded, callOf(c.newCalls[0]))
	default:
		report.Status, report.Message = wire.CheckDiffers, "The workflow has not made this earlier call when it starts to wait, so the call was removed or comes later: "+missing
	}
	report.Message = e.mask.Load().Text(report.Message)
	return report
}

func consequence(strict bool) string {
	if strict {
		return "The run is strict, so it would stop before the new call."
	}
	return "The run is not strict, so it would make the new call."
}

// findRepetition returns the first new call that may repeat a recorded call, and the step of that
// call. The caller must hold a.mu.
func (c *check) findRepetition(h *history) (*scheduler.SubmitStep, int) {
	for _, newCall := range c.heldAndNewCalls(h) {
		if step := cmp.Or(h.expectedBefore(newCall), h.conflictOf(newCall).call.Step); step != 0 && h.expects(newCall) {
			return newCall.SubmitStep, step
		}
	}
	return nil, 0
}

func (c *check) heldAndNewCalls(h *history) []*call {
	calls := slices.Clone(h.held)
	for _, r := range c.newCalls {
		calls = append(calls, &call{SubmitStep: r, callHints: callHints{Ahead: h.ahead}})
	}
	return calls
}

// describeOtherConflict describes a conflict with a decision or a nested call, or returns "". The
// caller must hold a.mu.
func (c *check) describeOtherConflict(h *history) string {
	if r := c.repeatsMoved; r != nil {
		return "A new call equals one that a task or child workflow has made: " + preview.Call(r.Target, r.Arguments) + "\n"
	}
	for _, newCall := range c.heldAndNewCalls(h) {
		now := preview.Call(newCall.Target, newCall.Arguments)
		if found := h.conflictOf(newCall); found.decided != nil {
			return "A new call may contradict an earlier decision.\n" + compareWithDecision(found.decided, now)
		} else if found.nested.Step != "" {
			return "A new call may repeat step " + found.nested.Step + ", which a task or child workflow has called: " + now + "\n"
		}
	}
	return ""
}

// firstMissing returns the step of a recorded call that has not been made again, or 0. The calls of
// a map in progress do not count, because their number depends on timing.
func (d *divergence) firstMissing() int {
	counts := func(target string) bool { return !slices.Contains(d.ahead, target) }
	return cmp.Or(d.firstUnmatched(counts), d.changed.oldest(func(c scheduler.ChangedCall) bool { return counts(c.Target) }).Step)
}
