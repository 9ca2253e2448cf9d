package api

import (
	"maps"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

// maxStalled is the maximum number of stalled, or of blocked, schedules that are listed for a workspace.
const maxStalled = 20

func stalledSchedules(v *state.View, workspaces map[string]apitype.Workspace, now time.Time) []apitype.StalledSchedule {
	list, explainer := []apitype.StalledSchedule{}, scheduler.NewExplainer(v)
	for _, id := range slices.Sorted(maps.Keys(workspaces)) {
		limit := len(list) + maxStalled
		for s := range v.Schedules(id) {
			if stall := scheduler.FindStall(v, s); stall != nil {
				list = append(list, apitype.StalledSchedule{Workspace: workspaces[id].Name, Name: s.Name, RunID: stall.Run.ID,
					Since: stall.Run.CreatedAt, Text: explainer.Stalled(stall, max(v.Time(), now.UnixMilli()))})
			}
			if len(list) == limit {
				break
			}
		}
	}
	return list
}

func blockedSchedules(v *state.View, workspaces map[string]apitype.Workspace) (list []apitype.BlockedSchedule) {
	explainer := scheduler.NewExplainer(v)
	for _, id := range slices.Sorted(maps.Keys(workspaces)) {
		limit := len(list) + maxStalled
		for s := range v.Schedules(id) {
			if len(list) == limit || workspaces[id].State == state.WorkspaceArchived {
				break
			}
			if reason := explainer.BlockedSchedule(s); reason != "" && s.Active() {
				list = append(list, apitype.BlockedSchedule{Workspace: workspaces[id].Name, Name: s.Name, Reason: reason})
			}
		}
	}
	return list
}

// usedQuotas returns the nearly used quotas of the workspaces and of the mesh.
func usedQuotas(v *state.View, workspaces map[string]apitype.Workspace, access scope) []apitype.Quota {
	list := []apitype.Quota{}
	for _, id := range append(slices.Sorted(maps.Keys(workspaces)), "") {
		if workspaces[id].State == state.WorkspaceArchived {
			continue
		}
		for _, q := range scheduler.Quotas(v, id, scheduler.QuotaWarningPercent) {
			var largest scheduler.Consumer
			if id != "" || access.principal.CanAccessAll("") { // the mesh's consumer may be in any workspace
				largest = q.LargestConsumer(v)
			}
			list = append(list, apitype.Quota{Workspace: workspaces[id].Name, Kind: q.Kind, Used: q.Used, Limit: q.Limit, InBytes: q.InBytes,
				Consumer: largest.Name, IsPrefix: largest.IsPrefix, Text: q.Describe(largest), Remedy: q.Remedy(v, largest)})
		}
	}
	return list
}
