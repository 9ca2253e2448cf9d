package agent

import (
	"cmp"
	"context"
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/replay"
)

// report compares a replay that has ended with the earlier attempts.
func (c *check) report(ctx context.Context, e *execution, end *state.Result) wire.CheckReport {
	if query.StopOf(end).IsAtBadResult() {
		return wire.CheckReport{Status: wire.CheckFails, Message: end.Error.Message}
	}
	c.agent.mu.Lock()
	found, strict, deadlineLost := e.history.attempt.Compare(c.newCalls), e.history.attempt.Strict, e.history.deadlineLost
	c.agent.mu.Unlock()
	step, conflict := found.Step, c.describeOtherConflict(found.Other)
	var recorded calls.Call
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
	case found.Repeating != nil:
		report.Status, report.Message = wire.CheckRepeats, "A new call may repeat an earlier one.\n"+e.explainer.compareCalls(recorded, callOf(found.Repeating.SubmitStep))+consequence(strict)
	case end.Error != nil && end.Error.Type == query.ErrorNondeterminism:
		report = wire.CheckReport{Status: wire.CheckRepeats, Message: end.Error.Message}
	case conflict != "":
		report = wire.CheckReport{Status: wire.CheckRepeats, Message: conflict + consequence(strict)}
	case end.Type == state.ResultError:
		report = wire.CheckReport{Status: wire.CheckFails, Message: fmt.Sprintf("The workflow fails with %s: %s", end.Error.Type, preview.FirstLine(end.Error.Message))}
	case end.Type != state.ResultValue && end.Type != state.ResultSuspended:
		report = wire.CheckReport{Status: wire.CheckUnknown, Message: "The replay did not finish: " + cmp.Or(end.Reason, end.Type.String())}
	case step == 0 && found.Omitted != nil:
		report.Status, report.Message = wire.CheckDiffers, "The workflow has not made this earlier operation again: "+formatOperation(*found.Omitted)
	case step == 0 && deadlineLost:
		report.Status, report.Message = wire.CheckDiffers, "A timeout that is running would start again, because its length or the function that sets it has changed."
	case step == 0:
		report.Status = wire.CheckMatches
	case end.Type == state.ResultValue:
		report.Status, report.Message = wire.CheckDiffers, "The workflow returns without making this earlier call: "+missing
	case len(c.newCalls) > 0:
		report.Status, report.Message = wire.CheckDiffers, "A new call comes before an earlier one, or replaces it. A check cannot see past a new call.\n"+
			e.explainer.compareCalls(recorded, callOf(c.newCalls[0]))
	default:
		report.Status, report.Message = wire.CheckDiffers, "The workflow has not made this earlier call when it starts to wait, so the call was removed or comes later: "+missing
	}
	report.Message = e.values.scope.Mask().Text(report.Message)
	return report
}

func consequence(strict bool) string {
	if strict {
		return "The run is strict, so it would stop before the new call."
	}
	return "The run is not strict, so it would make the new call."
}

// describeOtherConflict describes a conflict with a decision or a nested call, or returns "".
func (c *check) describeOtherConflict(found *replay.Conflict) string {
	switch r := c.repeatsMoved; {
	case r != nil:
		return "A new call equals one that a task or child workflow has made: " + preview.Call(r.Target, r.Arguments) + "\n"
	case found == nil:
		return ""
	case found.Kind == replay.ContradictsDecision:
		return "A new call may contradict an earlier decision.\n" + compareWithDecision(found.EarlierOperation, formatNew(found))
	}
	return "A new call may repeat step " + found.Step + ", which a task or child workflow has called: " + formatNew(found) + "\n"
}
