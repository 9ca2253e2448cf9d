package alerts

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// Reading every retry of a large outage delays all other decisions. So an evaluation reads only
// retrySample of them, unless those have news, or it falls in the first fullScanSlot milliseconds of a
// fullScanPeriod. The slot is longer than the time between evaluations.
const retrySample, fullScanSlot, fullScanPeriod = 2000, 4000, 30_000

// findFailingRetries finds the groups of calls that have kept failing since a log time.
func (w *alertEvaluator) findFailingRetries(since int64, found map[string]AlertEvent) {
	isNew := func(condition string) bool { return !w.reported[condition] }
	for workspace := range w.WorkspacesOfAllProjects() {
		if w.Alert.Workspace != "" && w.Alert.Workspace != workspace.ID {
			continue
		}
		failing, isComplete := w.failingGroups(workspace.ID, since, retrySample)
		switch hasNews := slices.ContainsFunc(slices.Collect(maps.Keys(failing)), isNew); {
		case isComplete:
		case hasNews, w.Now%fullScanPeriod < fullScanSlot:
			failing, _ = w.failingGroups(workspace.ID, since, -1)
		default:
			for condition := range w.reported {
				if strings.HasPrefix(condition, retryingPrefix(workspace.ID)) {
					failing[condition] = AlertEvent{Kind: AlertRetrying}
				}
			}
		}
		maps.Copy(found, failing)
	}
}

func retryingPrefix(workspace string) string { return AlertRetrying + " " + workspace + " " }

// failingGroups returns the events of a workspace by condition, from up to limit retries, or from all
// if that is negative.
func (w *alertEvaluator) failingGroups(workspace string, since int64, limit int) (failing map[string]AlertEvent, isComplete bool) {
	failing, isComplete = map[string]AlertEvent{}, true
	covered := func(yield func(why.Retry) bool) {
		for r := range why.Retries(&w.View, w.Now, workspace) {
			if isComplete = limit != 0; !isComplete {
				return
			}
			limit--
			if !r.Run.ForAlert && w.appliesTo(workspace, r.Run.Module, r.Run.Target) && !yield(r) {
				return
			}
		}
	}
	for _, g := range why.GroupRetries(&w.View, covered) {
		condition := retryingPrefix(workspace) + g.ID
		isStillFailing := w.reported[condition] && g.FailingSince != 0 // its first calls may have run out of retries
		if g.KeepsFailing(w.Now, w.Now-since) || isStillFailing {
			failing[condition] = w.retryingEvent(g)
		}
	}
	return failing, isComplete
}

func (w *alertEvaluator) retryingEvent(g *why.RetryGroup) AlertEvent {
	run, failed := g.Latest.Run, g.Latest.Origin
	event := w.event(AlertRetrying, failed)
	event.At, event.Workflow, event.Text = g.FailingSince, run.Module+"/"+run.Target, query.FailureReason(failed.Result)
	if event.Group, event.Runs = g.ID, g.Runs; failed.Attempt > 0 {
		event.Execution = failed.ID().String()
	}
	if versions := query.RememberedVersions(&w.View, run.Workspace, g.ID); versions.Deployment != "" {
		event.FirstVersion = fmt.Sprintf("%s@%d", versions.Deployment, versions.Began())
	}
	return event
}
