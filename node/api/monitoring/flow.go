package monitoring

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

type flowPeriod struct {
	stepMS int64
	steps  int
}

var flowPeriods = map[string]flowPeriod{"15m": {runs.Hour / 360, 90}, "hour": {runs.Hour / 60, 60}, "day": {runs.Hour / 4, 96}, "week": {2 * runs.Hour, 84}}

func parsePeriod(name string) (flowPeriod, error) {
	period, ok := flowPeriods[cmp.Or(name, "hour")]
	if !ok {
		return period, base.Invalid("period", "invalid", "unknown period "+fields.Quote(name)+": use 15m, hour, day or week")
	}
	return period, nil
}

// Flow charts the runs of a workspace or a workflow.
func Flow(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.FlowQuery) (*apitype.Flow, error) {
	period, err := parsePeriod(params.Period)
	if err != nil {
		return nil, err
	}
	filter, err := runs.NewRunFilter(params.WorkspaceID, apitype.RunFilter{Workflow: params.Workflow})
	if err != nil {
		return nil, err
	}
	runs, err := runs.ReadAllRuns(s, w, r, filter.Workspace)
	if err != nil {
		return nil, err
	}
	doc := runs.Flow(inQueue(&filter, params.Queue), runindex.NewTimeAxis(runs.Now, period.stepMS, period.steps))
	if doc.DoneAt != 0 && hasBlockedRuns(runs.View, &filter) {
		doc.DoneAt = 0
	}
	addQueues(doc, runs.Snapshot, filter)
	doc.Deploys, doc.ArchiveError = deploysSince(runs.View, filter.Workspace, filter.Module, doc.Start), runs.ArchiveError()
	return doc, nil
}

// hasBlockedRuns reports whether a workflow that matches is queued, and no node could start it.
func hasBlockedRuns(v *state.View, filter *runs.RunFilter) bool {
	for c := range v.Classes() {
		kind := runindex.Kind{Series: runindex.Series{Module: c.Module, Target: c.Target}}
		matches := c.Workspace == filter.Workspace && c.Type == state.TypeWorkflow && filter.MatchesWorkflow(&kind)
		if matches && query.NoSessionReason(v, c) != "" {
			return true
		}
	}
	return false
}

// deploysSince returns the deploys that contain a module, or all if it is "".
func deploysSince(v *state.View, workspace, module string, since int64) []apitype.FlowDeploy {
	deploys := []apitype.FlowDeploy{}
	for d := range v.Deployments(workspace) {
		for version := range v.Versions(d) {
			if version.At < since {
				break
			}
			if module == "" && !d.Script || slices.Contains(version.Modules, module) {
				deploys = append(deploys, apitype.FlowDeploy{At: version.At, VersionName: apitype.VersionName{Deployment: d.Name, Version: version.Number}})
			}
		}
	}
	slices.SortFunc(deploys, func(a, b apitype.FlowDeploy) int { return cmp.Compare(a.At, b.At) })
	return deploys
}
