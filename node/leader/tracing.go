package leader

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/call"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// addTraceDetails sets what an attempt needs for its OpenTelemetry spans.
func addTraceDetails(details *call.Details, view *state.View, s *state.Step, e *state.Execution) {
	if details.Trace = string(s.Trace); e.Attempt == 1 {
		return
	}
	prev := view.Execution(state.ExecutionID{Run: e.Run, Step: e.Step, Attempt: e.Attempt - 1})
	if prev == nil || prev.AssignedAt == 0 || prev.Result == nil {
		return
	}
	if prev.Result.Lost() {
		details.LostAttempt = &call.LostAttempt{StartedAt: prev.AssignedAt, EndedAt: prev.CompletedAt, Reason: prev.Result.Reason}
		if prev.Result.Error != nil {
			details.LostAttempt.Reason = prev.Result.Error.Message
		}
	}
	if e.ReplayFrom > 0 {
		details.Awaited = lastAwaited(view, prev)
	}
}

// lastAwaited returns the last call to finish among those that e has waited for, or "".
func lastAwaited(view *state.View, e *state.Execution) (handle string) {
	var finishedAt int64
	for d := range view.Dependencies(e.ID()) {
		id, isCall := state.ParseExecutionID(d.On)
		if !isCall {
			continue
		}
		switch last := query.Last(view, id); {
		case last == nil:
		case last.Result == nil:
			return d.On
		case last.CompletedAt > finishedAt:
			handle, finishedAt = d.On, last.CompletedAt
		}
	}
	return handle
}
