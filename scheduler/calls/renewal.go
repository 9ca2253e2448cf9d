package calls

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// CodeNewCall is the error code for a call with OnlyRecorded that no earlier attempt has made.
// Details["renewed"] is the target of a call with memo=False that has a new result in this replay, if any.
const CodeNewCall = "new_call"

func newCallError(d *core.Decision, caller *state.Execution) error {
	err := &core.Error{Code: CodeNewCall, Message: "no earlier attempt has made this call"}
	if s := renewedCall(d, caller); s != nil {
		err.Details = map[string]string{"renewed": s.Target}
	}
	return err
}

// renewedCall returns a call with memo=False whose result the caller had not received before its latest
// retry or rerun, or nil. It examines only the latest maxComparedCalls calls.
func renewedCall(d *core.Decision, caller *state.Execution) *state.Step {
	restart, examined := restartOf(d, caller), 0
	for id := caller.ID(); id.Attempt >= max(restart.Attempt, 2); id.Attempt-- {
		for s := range d.LatestChildren(id) {
			if examined++; examined > maxComparedCalls {
				return nil
			}
			if isMeantToRepeat(&d.View, s) && hasNewResult(d, s, restart) {
				return s
			}
		}
	}
	return nil
}

// hasNewResult reports whether a step has returned a value that no equal call has returned to an attempt
// before restart. It examines only the first maxComparedCalls of those.
func hasNewResult(d *core.Decision, s *state.Step, restart *state.Execution) bool {
	value, examined := resultOf(d, s), 0
	if value == nil {
		return false
	}
	for earlier := range d.SimilarSteps(s.Run, s) {
		if examined++; examined > maxComparedCalls {
			break
		}
		caller, _ := state.ParseExecutionID(earlier.Parent)
		wasReceived := caller.Step == restart.Step && caller.Attempt < restart.Attempt
		if wasReceived && EqualArguments(resultOf(d, earlier), value) {
			return false
		}
	}
	return true
}

// resultOf returns the value of a step that has succeeded as a list of one, and otherwise nil.
func resultOf(d *core.Decision, s *state.Step) []state.Value {
	if outcome := query.Outcome(&d.View, d.LatestAttempt(s.ID()).ID()); outcome != nil && outcome.Value != nil {
		return []state.Value{*outcome.Value}
	}
	return nil
}
