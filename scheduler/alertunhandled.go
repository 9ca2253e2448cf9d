package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

// taskFailedPrefix is like failingPrefix, for the reminders of unhandled failures.
const taskFailedPrefix = AlertTaskFailed + " "

// scanUnhandledFailures adds an event for each run with failures that have become unhandled since
// the last evaluation, like scanEndedRuns.
func (w *alertEvaluator) scanUnhandledFailures() {
	finder := NewFailureFinder(&w.View)
	var found UnhandledFailures
	for e := range w.AllUnrequestedFailures() {
		if run := w.Run(e.Run); run == nil || run.Workspace != e.Workspace || !w.appliesTo(run.Workspace, run.Module, run.Target) {
			continue
		}
		at, ok := finder.unhandledAt(e)
		if !ok || at < max(w.EvaluatedUntil, w.MutedUntil) || at >= w.now {
			continue
		}
		if found.Count > 0 && found.Latest.Run != e.Run {
			w.addTaskFailed(found)
			found = UnhandledFailures{}
		}
		found.add(e, at)
	}
	if found.Count > 0 {
		w.addTaskFailed(found)
	}
}

func (w *alertEvaluator) addTaskFailed(found UnhandledFailures) {
	e, run := found.Latest, w.Run(found.Latest.Run)
	for caller := run; caller != nil; caller = w.Run(state.ExtractRunID(caller.Parent)) {
		if caller.ForAlert {
			return
		}
	}
	event := w.event(AlertTaskFailed, e)
	event.At, event.Workflow, event.Text = found.At, run.Module+"/"+run.Target, truncateLine(e.Target+": "+found.Reason())
	event.Execution, event.Failures = e.ID().String(), found.Count
	if !w.isRepeat(taskFailedPrefix+run.Workspace+" "+event.Workflow+" "+event.Schedule, event) {
		w.events = append(w.events, event)
	}
}
