package alerts

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// taskFailedPrefix is like failingPrefix, for the reminders of unhandled failures.
const taskFailedPrefix = AlertTaskFailed + " "

// scanUnhandledFailures adds events for the failures that have become unhandled since the last
// evaluation, like scanEndedRuns.
func (w *alertEvaluator) scanUnhandledFailures() {
	finder, previous := why.NewFailureFinder(&w.View), ""
	for e := range w.AllUnrequestedFailures() {
		if e.Run == previous {
			continue
		}
		previous = e.Run
		if run := w.Run(e.Run); run != nil && w.appliesTo(run.Workspace, run.Module, run.Target) {
			for _, group := range w.groupNewFailures(finder, run) {
				w.addTaskFailed(group)
			}
		}
	}
}

// groupNewFailures returns a run's new failures as one group or, if the rule has reminders, as one for
// each error, so that a repeated error does not hide another.
func (w *alertEvaluator) groupNewFailures(finder *why.FailureFinder, run *state.Run) (groups []why.UnhandledFailures) {
	indexes := map[string]int{}
	for e := range w.UnrequestedFailures(run.ID) {
		if w.reportsAsRun(e) {
			continue
		}
		found, key := finder.InCall(run, e), ""
		if found.Count == 0 || found.At < w.MutedUntil || !w.inPage(found.At, run.ID) {
			continue
		}
		if w.Remind != 0 && len(groups) <= maxRepeatedFailures { // with more groups, one is always sent
			key = errorPattern(eventText(found))
		}
		if _, ok := indexes[key]; !ok {
			indexes[key], groups = len(groups), append(groups, why.UnhandledFailures{})
		}
		groups[indexes[key]].Add(found)
	}
	return groups
}

func eventText(u why.UnhandledFailures) string {
	return query.TruncateLine(u.Latest.Target + ": " + u.Reason())
}

func (w *alertEvaluator) addTaskFailed(found why.UnhandledFailures) {
	e, run := found.Latest, w.Run(found.Latest.Run)
	if w.servesAlert(run) {
		return
	}
	event := w.event(AlertTaskFailed, e)
	event.At, event.Workflow, event.Text = found.At, run.Module+"/"+run.Target, eventText(found)
	event.Execution, event.Failures = found.Failed.ID().String(), found.Count
	if !w.isRepeat(taskFailedPrefix+run.Workspace+" "+event.Workflow+" "+event.Schedule, event) {
		w.events = append(w.events, event)
	}
}
