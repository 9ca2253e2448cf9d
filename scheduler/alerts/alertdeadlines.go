package alerts

import (
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// findOverduePeriods finds the workflows that have not succeeded by the time of day in their code.
func (w *alertEvaluator) findOverduePeriods(_ int64, found map[string]AlertEvent) {
	if w.After != 0 { // it replaces the limits in the code
		return
	}
	workspaces := map[string]bool{}
	for s := range w.AllSchedules() {
		workspaces[s.Workspace] = true
		if workflow := w.withDeadline(s.Workspace, s.Plan.Module, s.Plan.Target); workflow != nil {
			w.addOverdue(workflow, s.Name, schedules.FindOverdue(&w.View, workflow, s, w.Now), found)
		}
	}
	for workspace := range workspaces {
		for t := range w.CompletionTriggers(workspace) {
			if workflow := w.withDeadline(workspace, t.Module, t.Target); workflow != nil {
				w.addOverdue(workflow, "", schedules.FindOverdueDownstream(&w.View, workflow, t, w.Now), found)
			}
		}
	}
}

// withDeadline returns a workflow if the rule applies to it and its deadline is a time of day, or nil.
func (w *alertEvaluator) withDeadline(workspace, module, target string) *state.Workflow {
	if !w.appliesTo(workspace, module, target) {
		return nil
	}
	workflow := w.Decision.Workflow(workspace, module, target)
	if workflow == nil || workflow.Alerting == nil || workflow.Alerting.DeadlineAt == "" || w.Archived(workspace) {
		return nil
	}
	return workflow
}

// addOverdue adds the event for o, which may be nil. schedule is "" for a workflow that a trigger starts.
func (w *alertEvaluator) addOverdue(
	workflow *state.Workflow, schedule string, o *schedules.Overdue, found map[string]AlertEvent,
) {
	if o == nil {
		return
	}
	zone, _ := timezones.Load(o.Schedule.Plan.Zone) // its deadline has been computed in it
	event := AlertEvent{
		Kind:      AlertNotFinished,
		At:        o.Due,
		Workspace: w.workspaceName(workflow.Workspace),
		Workflow:  workflow.Module + "/" + workflow.Name,
		Schedule:  schedule,
	}
	event.Text = fmt.Sprintf("no run for %s has succeeded by %s",
		time.UnixMilli(o.Due).In(zone).Format("2006-01-02 15:04 MST"), workflow.Alerting.DeadlineAt)
	if o.Schedule.Paused {
		event.Text = query.TruncateLine(event.Text + ": schedule " + o.Schedule.Name + " is paused")
	}
	for _, outcome := range o.Schedule.History {
		if outcome.At == o.Due && schedule != "" {
			event.Run = outcome.Run
		}
	}
	found[fmt.Sprint("deadline ", workflow.Workspace, " ", event.Workflow, " ", schedule, " ", o.Deadline)] = event
}
