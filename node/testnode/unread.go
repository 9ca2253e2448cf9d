package testnode

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// failure is a final failure that no step has received.
type failure struct {
	// Step is the ID of the failed call, or of the run if that has no caller.
	Step string `json:"step"`
	Text string `json:"text"`
	// Pending is set for a call that waits for its retry. It is the ID of the run that the test has
	// submitted, if that is unfinished.
	Pending string `json:"pending"`
}

// failures returns the failed runs of a workspace, and the failed calls that nothing has read.
func (s *server) failures(workspace string) (any, error) {
	view := s.Store.View()
	found := []failure{}
	finder := why.NewFailureFinder(view)
	for call := range view.AllUnrequestedFailures() {
		run := view.Run(call.Run)
		if run == nil || run.Workspace != workspace || query.IsWaived(view, call) {
			continue
		}
		if unread := finder.InCall(run, call); unread.Count > 0 {
			text := call.Target + ": " + unread.Reason()
			found = append(found, failure{Step: call.ID().StepID().String(), Text: text})
		}
	}
	for e := range view.EndedRootsSince(state.AlertPosition{}) {
		run := view.Run(e.Run)
		if run == nil || e.Workspace != workspace || run.Parent != "" || view.LatestAttempt(e.ID().StepID()) != e {
			continue
		}
		if outcome := query.Outcome(view, e.ID()); outcome != nil && outcome.Type.Failed() {
			found = append(found, failure{Step: e.Run, Text: e.Target + ": " + query.FailureReason(outcome)})
		}
	}
	return append(found, awaitingRetry(view, workspace)...), nil
}

// awaitingRetry returns the failures of the calls whose next attempt has not started.
func awaitingRetry(view *state.View, workspace string) (found []failure) {
	for e := range view.AllUnfinished() {
		if e.Workspace != workspace || e.Session != "" || query.IsWaived(view, e) {
			continue
		}
		failed := query.PredecessorOf(view, e)
		if failed == nil || !failed.Result.Type.Failed() {
			continue
		}
		f := failure{Step: failed.ID().String(), Text: e.Target + ": " + query.FailureReason(failed.Result)}
		run := view.Run(e.Run)
		for run.Parent != "" && view.Run(state.ExtractRunID(run.Parent)) != nil {
			run = view.Run(state.ExtractRunID(run.Parent))
		}
		if query.Outcome(view, state.ExecutionID{Run: run.ID, Step: 1, Attempt: 1}) == nil {
			f.Pending = run.ID
		}
		found = append(found, f)
	}
	return found
}
