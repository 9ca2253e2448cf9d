package executions

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// StopBeforeReturn is like StopBeforeCall, and reports whether it has stopped e. A task may return, because its
// result is then bad too.
func StopBeforeReturn(d *core.Decision, e *state.Execution) bool {
	if e.Step == 1 && query.IsOnEndedVersion(&d.View, e) {
		return d.StopAtOwnCalls(e) != ""
	}
	return d.StopAtCheckpoint(e) != ""
}

// noticeBadResult acts if e has returned a bad result. It stops the replays that have already reused its call,
// and marks the other callers for StopBeforeCall.
func noticeBadResult(d *core.Decision, e *state.Execution) {
	if e.Code == "" || e.Result.Type != state.ResultValue || !query.MayHaveBadResults(&d.View, e) {
		return
	}
	for _, call := range slices.Collect(query.Chain(&d.View, e.ID())) {
		markReader(d, query.ParentOf(&d.View, call.ID().StepID()), call)
		for _, hit := range slices.Collect(d.HitsByExecution(call.ID())) {
			id, _ := state.ParseExecutionID(hit.Parent)
			reader := d.Execution(id)
			if reader == nil || reader.Result != nil || !query.ChecksBadResults(&d.View, reader) {
				markReader(d, reader, call)
				continue
			}
			results := query.BadResultsIn(&d.View, call, reader)
			if i := slices.IndexFunc(results, func(r query.BadResult) bool { return !r.Recomputes || !r.Kept }); i >= 0 {
				d.StopAtBadResult(reader, results[i], nil)
			}
		}
	}
}

func markReader(d *core.Decision, reader, call *state.Execution) {
	if reader == nil || reader.Result != nil || query.FactsOf(reader).FollowsBadResult {
		return
	}
	if query.IsOnEndedVersion(&d.View, reader) && len(query.BadResultsIn(&d.View, call, reader)) > 0 {
		d.Put(reader.WithFacts(func(f *state.Facts) { f.FollowsBadResult = true }))
	}
}
