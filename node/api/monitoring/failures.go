package monitoring

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
)

// Failures groups the open failures and the retries of a workspace.
func Failures(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.FailuresQuery) (*apitype.Failures, error) {
	filter, err := runs.NewRunFilter(params.WorkspaceID, apitype.RunFilter{Workflow: params.Workflow})
	if err != nil {
		return nil, err
	}
	indexed, err := runs.ReadAllRuns(s, w, r, filter.Workspace)
	if err != nil {
		return nil, err
	}
	matches, limit := inQueue(&filter, params.Queue), int(cmp.Or(params.Limit, runs.DefaultRunsLimit))
	groups := runindex.GroupBy(indexed.OpenFailures(matches), (*runindex.Kind).GroupID)
	doc := &apitype.Failures{Groups: []apitype.FailureGroup{}, GroupCount: len(groups)}
	for i, g := range groups {
		if doc.Total += g.Count; i < limit {
			doc.Groups = append(doc.Groups, describeFailed(indexed, g))
		}
	}
	retrying, retryingRuns := indexed.RetryingGroups(matches)
	doc.Retrying, doc.RetryingGroupCount, doc.RetryingTotal = indexed.DescribeRetrying(retrying[:min(len(retrying), limit)]), len(retrying), retryingRuns
	for run := range indexed.UnhandledFailures() {
		if !run.Failed() && matches(run.Kind) {
			doc.Unhandled++
		}
	}
	isFiltered := params.Workflow != "" || params.Queue != ""
	doc.Unknown = unknownEffects(indexed, matches, isFiltered, limit)
	missing := missingTimes(indexed.View, filter.Workspace, matches)
	doc.Missing = missing[:min(len(missing), limit)]
	doc.MissingCount = len(missing)
	doc.ArchiveError = indexed.ArchiveError()
	return doc, nil
}

// missingTimes returns the missing times of the schedules whose runs would match, oldest first.
func missingTimes(v *state.View, workspace string, matches func(*runindex.Kind) bool) (all []apitype.MissingTimes) {
	for s := range v.Schedules(workspace) {
		series := runindex.Series{Module: s.Plan.Module, Target: s.Plan.Target, Schedule: s.Name}
		if len(s.Gaps) > 0 && matches(&runindex.Kind{Series: series}) {
			all = append(all, base.MissingTimes(v, s)...)
		}
	}
	slices.SortStableFunc(all, func(a, b apitype.MissingTimes) int { return cmp.Compare(a.First, b.First) })
	return all
}
