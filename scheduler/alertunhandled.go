package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

// taskFailedPrefix is like failingPrefix, for the reminders of unhandled failures.
const taskFailedPrefix = AlertTaskFailed + " "

// scanUnhandledFailures adds events for the failures that have become unhandled since the last
// evaluation, like scanEndedRuns.
func (w *alertEvaluator) scanUnhandledFailures() {
	finder, previous := NewFailureFinder(&w.View), ""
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
func (w *alertEvaluator) groupNewFailures(finder *FailureFinder, run *state.Run) (groups []UnhandledFailures) {
	indexes := map[string]int{}
	for e := range w.UnrequestedFailures(run.ID) {
		found, key := finder.inCall(run, e), ""
		if found.Count == 0 || found.At < w.MutedUntil || !w.inPage(found.At, run.ID) {
			continue
		}
		if w.Remind != 0 && len(groups) <= maxRepeatedFailures { // with more groups, one is always sent
			key = errorPattern(found.eventText())
		}
		if _, ok := indexes[key]; !ok {
			indexes[key], groups = len(groups), append(groups, UnhandledFailures{})
		}
		groups[indexes[key]].add(found)
	}
	return groups
}

func (u UnhandledFailures) eventText() string {
	return truncateLine(u.Latest.Target + ": " + u.Reason())
}

func (w *alertEvaluator) addTaskFailed(found UnhandledFailures) {
	e, run := found.Latest, w.Run(found.Latest.Run)
	for caller := run; caller != nil; caller = w.Run(state.ExtractRunID(caller.Parent)) {
		if caller.ForAlert {
			return
		}
	}
	event := w.event(AlertTaskFailed, e)
	event.At, event.Workflow, event.Text = found.At, run.Module+"/"+run.Target, found.eventText()
	event.Execution, event.Failures = found.failed.ID().String(), found.Count
	if !w.isRepeat(taskFailedPrefix+run.Workspace+" "+event.Workflow+" "+event.Schedule, event) {
		w.events = append(w.events, event)
	}
}
