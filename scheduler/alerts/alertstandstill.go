package alerts

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/quotas"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

const (
	// quotaHysteresis is how many percentage points the usage of a quota must fall below a
	// threshold before an alert reports that threshold again.
	quotaHysteresis = 10
	// forecastAlertInterval is the time between reports of one disk's forecast, in milliseconds.
	forecastAlertInterval = 24 * 60 * 60 * 1000
)

// findStalledSchedules reports each run that stalls its schedule once.
func (w *alertEvaluator) findStalledSchedules(since int64, found map[string]AlertEvent) {
	explainer := schedules.NewScheduleExplainer(&w.View)
	for s := range w.AllSchedules() {
		if !w.appliesTo(s.Workspace, s.Plan.Module, s.Plan.Target) {
			continue
		}
		stall := schedules.FindStall(&w.View, s)
		if stall == nil || stall.Run.CreatedAt > since {
			continue
		}
		condition := AlertSkipped + " " + stall.Run.ID
		event := AlertEvent{Kind: AlertSkipped, At: w.Now, Workspace: w.workspaceName(s.Workspace), Workflow: s.Plan.Module + "/" + s.Plan.Target, Schedule: s.Name, Run: stall.Run.ID}
		if !w.reported[condition] {
			event.Text = query.TruncateLine("the schedule " + explainer.Stalled(stall, w.Now))
		}
		found[condition] = event
	}
}

// findUsedQuotas reports a quota when it is nearly used, and again when it is exhausted.
func (w *alertEvaluator) findUsedQuotas(_ int64, found map[string]AlertEvent) {
	w.findUsedQuotasOf("", found)
	for ws := range w.WorkspacesOfAllProjects() {
		if ws.State != state.WorkspaceArchived && (w.Workspace == "" || w.Workspace == ws.ID) {
			w.findUsedQuotasOf(ws.ID, found)
		}
	}
}

func (w *alertEvaluator) findUsedQuotasOf(workspace string, found map[string]AlertEvent) {
	for _, q := range quotas.Quotas(&w.View, workspace, quotas.QuotaWarningPercent-quotaHysteresis) {
		for _, threshold := range []int{quotas.QuotaWarningPercent, 100} {
			condition := fmt.Sprintf("%s %s %s %d", AlertQuota, workspace, q.Kind, threshold)
			if threshold < 100 && q.Percent() >= 100 {
				w.addCondition(condition) // one event is enough if both are crossed at once
			}
			if w.reported[condition] && q.Percent() >= threshold-quotaHysteresis {
				found[condition] = AlertEvent{}
			} else if q.Percent() >= threshold {
				found[condition] = w.quotaEvent(q)
			}
		}
	}
}

func (w *alertEvaluator) quotaEvent(q quotas.Quota) AlertEvent {
	event, owner := AlertEvent{Kind: AlertQuota, At: w.Now}, "the mesh"
	if q.Workspace != "" {
		event.Workspace, owner = w.workspaceName(q.Workspace), "the workspace"
	}
	var largest quotas.Consumer
	if q.Workspace != "" || w.Workspace == "" { // the mesh's consumer may be in another workspace
		largest = q.LargestConsumer(&w.View)
	}
	event.Text = fmt.Sprintf("%s %s; %s", owner, q.Describe(largest), q.Remedy(&w.View, largest))
	return event
}

// findFillingDisks reports each disk at most once per forecastAlertInterval, because a forecast
// comes and goes near its threshold, and while its node restarts. The condition includes the time
// of the report.
func (w *alertEvaluator) findFillingDisks(_ int64, found map[string]AlertEvent) {
	recent := map[string]bool{}
	for condition := range w.reported {
		if rest, ok := strings.CutPrefix(condition, AlertDiskForecast+" "); ok {
			timestamp, node, _ := strings.Cut(rest, " ")
			if at, _ := strconv.ParseInt(timestamp, 10, 64); at <= w.Now && w.Now-at < forecastAlertInterval {
				found[condition], recent[node] = AlertEvent{}, true
			}
		}
	}
	for node, text := range w.req.FillingDisks {
		if !recent[node] {
			found[fmt.Sprintf("%s %d %s", AlertDiskForecast, w.Now, node)] = AlertEvent{Kind: AlertDiskForecast, At: w.Now, Node: node, Text: text}
		}
	}
}
