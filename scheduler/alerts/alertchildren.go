package alerts

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// failedChild is a failed run of a submitted workflow whose error no caller has received.
type failedChild struct {
	state.AlertPosition // with the caller's run
	event               AlertEvent
	condition           string
}

// reportsAsRun reports whether the rule sends the failure of a call as that of a run.
func (w *alertEvaluator) reportsAsRun(call *state.Execution) bool {
	isChild := call.Result != nil && call.Result.Type == state.ResultSpawned
	return isChild && w.subscribesTo(AlertFailed) && w.appliesTo(call.Workspace, call.Module, call.Target)
}

// failedChildren returns the failures of submitted workflows within the page, in order.
func (w *alertEvaluator) failedChildren() (children []failedChild) {
	finder := why.NewFailureFinder(&w.View)
	for call := range w.AllUnrequestedFailures() {
		caller := w.Run(call.Run)
		if caller == nil || !w.reportsAsRun(call) || w.servesAlert(caller) {
			continue
		}
		found := finder.InChild(caller, call)
		if found.Count == 0 || !w.inPage(found.At, caller.ID) {
			continue
		}
		event := w.event(AlertFailed, call)
		event.At = found.At
		event.Run = state.ExtractRunID(call.Result.Link)
		event.Schedule = ""
		event.Text = query.TruncateLine(found.Reason())
		position := state.AlertPosition{At: found.At, Run: caller.ID}
		children = append(children, failedChild{position, event, failingCondition(call) + " "})
	}
	slices.SortStableFunc(children, func(a, b failedChild) int {
		return comparePositions(a.AlertPosition, b.AlertPosition)
	})
	return children
}

// addFailedChildren reports the failures up to a log time, and returns the others.
func (w *alertEvaluator) addFailedChildren(children []failedChild, until int64) []failedChild {
	for len(children) > 0 && children[0].At <= until {
		w.addFailure(children[0].condition, children[0].event)
		children = children[1:]
	}
	return children
}

// servesAlert reports whether a run is that of a handler, or descends from one.
func (w *alertEvaluator) servesAlert(run *state.Run) bool {
	for ; run != nil; run = w.Run(state.ExtractRunID(run.Parent)) {
		if run.ForAlert {
			return true
		}
	}
	return false
}
