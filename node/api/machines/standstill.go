package machines

import (
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/quotas"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// maxDiagnosed is the maximum length of each list of problems in a workspace.
const maxDiagnosed = 20

// firstProblems truncates a list of one workspace's problems, and records that in doc.
func firstProblems[T any](doc *apitype.Diagnostics, list, workspace string, all []T) []T {
	if len(all) <= maxDiagnosed {
		return all
	}
	doc.Truncated = append(doc.Truncated, apitype.TruncatedList{List: list, Workspace: workspace, Shown: maxDiagnosed, Total: len(all)})
	return all[:maxDiagnosed]
}

func AddStuckRuns(doc *apitype.Diagnostics, v *state.View, workspaces map[string]apitype.Workspace, now int64) {
	stuck := map[string][]apitype.StuckRun{}
	for _, c := range why.NewExplainer(v).Stuck(now, func(id string) bool { _, ok := workspaces[id]; return ok }) {
		e := c.Execution
		stuck[e.Workspace] = append(stuck[e.Workspace], apitype.StuckRun{Workspace: workspaces[e.Workspace].Name, RunID: e.Run, Since: max(e.CreatedAt, e.ExecuteAfter),
			Reason: e.Module + "/" + e.Target + " " + c.Reason})
	}
	for _, id := range slices.Sorted(maps.Keys(stuck)) {
		doc.Stuck = append(doc.Stuck, firstProblems(doc, "stuck", workspaces[id].Name, stuck[id])...)
	}
}

func addScheduleProblems(doc *apitype.Diagnostics, v *state.View, workspaces map[string]apitype.Workspace, now int64) {
	explainer := schedules.NewScheduleExplainer(v)
	doc.Stalled = []apitype.StalledSchedule{}
	for _, id := range slices.Sorted(maps.Keys(workspaces)) {
		ws := workspaces[id]
		var stalled []*state.Schedule
		var blocked []apitype.BlockedSchedule
		var gaps []apitype.ScheduleGaps
		for s := range v.Schedules(id) {
			if missing := base.MissingTimes(v, s); missing != nil && ws.State != state.WorkspaceArchived {
				summary := apitype.ScheduleGaps{Workspace: ws.Name, Name: s.Name, Since: missing[0].First}
				for _, m := range missing {
					summary.Count += m.Count
				}
				gaps = append(gaps, summary)
			}
			if schedules.FindStall(v, s) != nil {
				stalled = append(stalled, s)
			}
			if ws.State == state.WorkspaceArchived || !s.Active() {
				continue
			}
			if reason := explainer.BlockedSchedule(s); reason != "" {
				blocked = append(blocked, apitype.BlockedSchedule{Workspace: ws.Name, Name: s.Name, Reason: reason})
			}
		}
		for _, s := range firstProblems(doc, "stalled", ws.Name, stalled) {
			stall := schedules.FindStall(v, s)
			doc.Stalled = append(doc.Stalled, apitype.StalledSchedule{Workspace: ws.Name, Name: s.Name, RunID: stall.Run.ID,
				Since: stall.Run.CreatedAt, Text: explainer.Stalled(stall, now)})
		}
		doc.Gaps = append(doc.Gaps, firstProblems(doc, "gaps", ws.Name, gaps)...)
		doc.Blocked = append(doc.Blocked, firstProblems(doc, "blocked", ws.Name, blocked)...)
	}
}

// usedQuotas returns the nearly used quotas of the workspaces and of the mesh.
func usedQuotas(v *state.View, workspaces map[string]apitype.Workspace, access base.Scope) []apitype.Quota {
	list := []apitype.Quota{}
	for _, id := range append(slices.Sorted(maps.Keys(workspaces)), "") {
		if workspaces[id].State == state.WorkspaceArchived {
			continue
		}
		for _, q := range quotas.Quotas(v, id, quotas.QuotaWarningPercent) {
			var largest quotas.Consumer
			if id != "" || access.Principal.CanAccessAll("") { // the mesh's consumer may be in any workspace
				largest = q.LargestConsumer(v)
			}
			list = append(list, apitype.Quota{Workspace: workspaces[id].Name, Kind: q.Kind, Used: q.Used, Limit: q.Limit, InBytes: q.InBytes,
				Consumer: largest.Name, IsPrefix: largest.IsPrefix, Text: q.Describe(largest), Remedy: q.Remedy(v, largest)})
		}
	}
	return list
}
