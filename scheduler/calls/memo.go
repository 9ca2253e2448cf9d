package calls

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Memo specifies whether a call is memoized within its run, and by which arguments. A nil Memo uses
// the run's setting: all arguments if the run is memoized.
type Memo struct {
	// Off disables memoization regardless of the run's setting.
	Off bool
	query.Params
}

// memoKey returns the memo key of a call, or "" if it is not memoized.
func memoKey(d *core.Decision, run *state.Run, parent *state.Execution, r *SubmitStep) query.MatchKey {
	var params query.Params
	switch {
	case r.Memo == nil && run.Durable:
		return query.MatchKey(durableKey(d, parent, r))
	case r.Memo == nil && run.Memo:
		params.All = true
	case r.Memo == nil || r.Memo.Off:
		return ""
	default:
		params = r.Memo.Params
	}
	return query.MatchKey(query.ArgumentsKey(r.calleeKey(), "", params, r.Arguments))
}

// findMemoized returns the newest execution with the memo key in the caller's run, from the
// caller's workspace or one that it inherits from. The execution's outcome must be pending or a
// value, and waiting for it must not block the caller forever. It returns nil if there is none. If
// the key identifies one of the caller's own calls (durableKey), the execution was created by an
// earlier attempt of the caller.
func findMemoized(d *core.Decision, c *stepCall, key query.MatchKey) (newest *state.Execution) {
	caller, ownCall := c.caller, c.own
	replaysOther := replaysOtherStep(d, caller, key)
	for w := range d.Lineage(caller.Workspace) {
		for e := range d.Memoized(caller.Run, w.ID, key.String()) {
			if canReuse(d, e, caller, ownCall) && (!ownCall || readsSameStreams(d, e, c.resolved) && !replaysOther(e)) {
				if newest == nil || e.CreatedAt > newest.CreatedAt {
					newest = e
				}
				break
			}
		}
	}
	return newest
}

// canReuse reports whether e may be reused for a call made by caller: its outcome is pending or a
// value, it is not being cancelled, and it does not wait for the caller. If ownCall is set, the
// call is one of the caller's own, and a lost call that must not be repeated is reused too. The
// caller's own earlier calls do not wait for the caller, so that check is skipped for them.
func canReuse(d *core.Decision, e, caller *state.Execution, ownCall bool) bool {
	last := query.Last(&d.View, e.ID())
	switch {
	case ownCall && mustRewriteStream(d, e, last, caller):
		return false
	case ownCall && last.Once && last.Result != nil && last.Result.Lost() && !query.FactsOf(last).Claimed:
		return !query.FactsOf(last).NoEffect
	case !ownCall && query.HasTruncatedStream(&d.View, last):
		return false
	case last.Result != nil && last.Result.Type != state.ResultValue:
		return false
	case last.Result == nil && (d.IsBeingCancelled(last) || !ownCall && d.WaitsFor(last, caller)):
		return false
	}
	return true
}

// recordHit resolves a call to an existing execution and records the hit, so that a duplicate
// request gets the same response.
func recordHit(d *core.Decision, parent *state.Execution, r *SubmitStep, existing *state.Execution) StepResponse {
	d.Put(&state.Hit{Parent: parent.ID().String(), Request: r.Number, Execution: existing.ID().String(), Group: r.Group})
	return existingExecutionResponse(existing.ID().String(), r)
}

// existingExecutionResponse returns a Response that identifies an existing execution of the called
// target.
func existingExecutionResponse(execution string, r *SubmitStep) StepResponse {
	id, _ := state.ParseExecutionID(execution)
	return StepResponse{RunID: id.Run, StepID: id.StepID().String(), ExecutionID: execution, Module: r.Module,
		Target: r.Target}
}
