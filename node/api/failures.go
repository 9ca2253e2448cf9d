package api

import (
	"cmp"
	"net/http"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
)

// failures groups the open failures of a workspace.
func (s *Server) failures(w http.ResponseWriter, r *http.Request, params *apitype.FailuresQuery) (*apitype.Failures, error) {
	filter, err := newRunFilter(params.WorkspaceID, apitype.RunFilter{Workflow: params.Workflow})
	if err != nil {
		return nil, err
	}
	runs, err := s.readAllRuns(w, r, filter.workspace)
	if err != nil {
		return nil, err
	}
	matches := filter.inQueue(params.Queue)
	groups := runindex.GroupBy(runs.OpenFailures(matches), (*runindex.Kind).GroupID)
	doc := &apitype.Failures{Groups: []apitype.FailureGroup{}, GroupCount: len(groups)}
	for i, g := range groups {
		if doc.Total += g.Count; int64(i) >= cmp.Or(params.Limit, defaultRunsLimit) {
			continue
		}
		first := g.Oldest
		entry := apitype.FailureGroup{ID: g.First.GroupID(), Module: g.First.Module, Target: g.First.Target, ErrorType: first.Type, Task: first.Task,
			Count: g.Count, FirstAt: g.First.EndedAt, LastAt: g.Last.EndedAt, Run: runs.summary(g.Last)}
		if first.Deployment != "" {
			entry.FirstVersion = &apitype.VersionName{Deployment: first.Deployment, Version: first.Version}
		}
		doc.Groups = append(doc.Groups, entry)
	}
	for run := range runs.UnhandledFailures() {
		if !run.Failed() && matches(run.Kind) {
			doc.Unhandled++
		}
	}
	isFiltered := params.Workflow != "" || params.Queue != ""
	doc.Unknown = runs.unknownEffects(matches, isFiltered, int(cmp.Or(params.Limit, defaultRunsLimit)))
	doc.ArchiveError = runs.archiveError()
	return doc, nil
}
