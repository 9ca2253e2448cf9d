package api

import (
	"cmp"
	"net/http"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
)

// failures groups the open failures and the retries of a workspace.
func (s *Server) failures(w http.ResponseWriter, r *http.Request, params *apitype.FailuresQuery) (*apitype.Failures, error) {
	filter, err := newRunFilter(params.WorkspaceID, apitype.RunFilter{Workflow: params.Workflow})
	if err != nil {
		return nil, err
	}
	runs, err := s.readAllRuns(w, r, filter.workspace)
	if err != nil {
		return nil, err
	}
	matches, limit := filter.inQueue(params.Queue), int(cmp.Or(params.Limit, defaultRunsLimit))
	groups := runindex.GroupBy(runs.OpenFailures(matches), (*runindex.Kind).GroupID)
	doc := &apitype.Failures{Groups: []apitype.FailureGroup{}, GroupCount: len(groups)}
	for i, g := range groups {
		if doc.Total += g.Count; i < limit {
			doc.Groups = append(doc.Groups, runs.describeFailed(g))
		}
	}
	retrying, retryingRuns := runs.retryingGroups(matches)
	doc.Retrying, doc.RetryingGroupCount, doc.RetryingTotal = runs.describeRetrying(retrying[:min(len(retrying), limit)]), len(retrying), retryingRuns
	for run := range runs.UnhandledFailures() {
		if !run.Failed() && matches(run.Kind) {
			doc.Unhandled++
		}
	}
	isFiltered := params.Workflow != "" || params.Queue != ""
	doc.Unknown = runs.unknownEffects(matches, isFiltered, limit)
	doc.ArchiveError = runs.archiveError()
	return doc, nil
}
