package alerts

import (
	"fmt"

	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// findFailingRetries finds the groups of calls that have kept failing since a log time.
func (w *alertEvaluator) findFailingRetries(since int64, found map[string]AlertEvent) {
	for workspace := range w.WorkspacesOfAllProjects() {
		if w.Alert.Workspace != "" && w.Alert.Workspace != workspace.ID {
			continue
		}
		covered := func(yield func(why.Retry) bool) {
			for r := range why.Retries(&w.View, w.Now, workspace.ID) {
				if !r.Run.ForAlert && w.appliesTo(workspace.ID, r.Run.Module, r.Run.Target) && !yield(r) {
					return
				}
			}
		}
		for _, g := range why.GroupRetries(&w.View, covered) {
			condition := AlertRetrying + " " + workspace.ID + " " + g.ID
			isStillFailing := w.reported[condition] && g.FailingSince != 0 // its first calls may have run out of retries
			if g.KeepsFailing(w.Now, w.Now-since) || isStillFailing {
				found[condition] = w.retryingEvent(g)
			}
		}
	}
}

func (w *alertEvaluator) retryingEvent(g *why.RetryGroup) AlertEvent {
	run, failed := g.Latest.Run, g.Latest.Origin
	event := w.event(AlertRetrying, failed)
	event.At, event.Workflow, event.Text = g.FailingSince, run.Module+"/"+run.Target, core.FailureReason(failed.Result)
	if event.Group, event.Runs = g.ID, g.Runs; failed.Attempt > 0 {
		event.Execution = failed.ID().String()
	}
	if versions := core.RememberedVersions(&w.View, run.Workspace, g.ID); versions.Deployment != "" {
		event.FirstVersion = fmt.Sprintf("%s@%d", versions.Deployment, versions.First)
	}
	return event
}
