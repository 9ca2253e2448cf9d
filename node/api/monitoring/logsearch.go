package monitoring

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

// The limits of one request of a log search.
const (
	maxSearchedRuns = 500
	maxMatchingRuns = 20
	maxLinesPerRun  = 5
	// maxSearchTime limits the search of one log, and the time after which no other is started.
	maxSearchTime = time.Second
)

// SearchLogs searches the logs of the newest runs that match a filter. Its cursor continues with older runs.
func SearchLogs(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.LogSearchPageDoc, error) {
	var params apitype.LogSearchQuery
	filter, err := runs.ParseRunQuery(r, &params)
	if err != nil {
		return nil, err
	}
	if params.Grep == "" {
		return nil, base.Invalid("grep", "required", "parameter grep is required: it is the pattern to search for")
	}
	if err := filter.SetFailure(params.Failure); err != nil {
		return nil, err
	}
	snap, err := s.ReadWorkspace(w, r, filter.Workspace)
	if err != nil {
		return nil, err
	}
	release, err := s.LogSearches.Acquire(r.Context())
	if err != nil {
		return nil, err
	}
	defer release()
	page, err := runs.RunsPage(r.Context(), s, snap.View, filter, maxSearchedRuns, false)
	if err != nil {
		return nil, err
	}
	q := journal.Query{Workspaces: []string{filter.Workspace}, Grep: params.Grep, Level: int(params.Level)}
	return searchPage(r.Context(), s.Logs, page, q)
}

// searchPage searches the runs of a page in order, until it reaches a limit.
func searchPage(
	ctx context.Context, logs base.Entries, page apitype.RunPage, q journal.Query,
) (*apitype.LogSearchPageDoc, error) {
	start := time.Now()
	batch := q
	for _, run := range page.Runs {
		batch.Runs = append(batch.Runs, run.RunID)
	}
	candidates, unresponsive, err := logs.Candidates(ctx, batch)
	if err != nil {
		return nil, err
	}
	doc := &apitype.LogSearchPageDoc{Matches: []apitype.LogMatchDoc{}}
	doc.Cursor = page.Cursor
	doc.Unresponsive = unresponsive
	q.Limit = maxLinesPerRun
	q.Timeout = maxSearchTime
	for _, run := range page.Runs {
		doc.Searched++
		doc.Reached = run.CreatedAt
		if !slices.Contains(candidates, run.RunID) {
			continue
		}
		q.RunID = run.RunID
		lines, err := logs.Query(ctx, q)
		if err != nil {
			return nil, err
		}
		doc.Unresponsive = max(doc.Unresponsive, lines.Unresponsive)
		if len(lines.Entries) > 0 || lines.More {
			match := apitype.LogMatchDoc{Run: run, Logs: newLogEntries(lines.Entries), More: lines.More}
			doc.Matches = append(doc.Matches, match)
		}
		isFull := len(doc.Matches) == maxMatchingRuns || time.Since(start) > maxSearchTime
		if isFull && doc.Searched < len(page.Runs) {
			doc.Cursor = new(runs.CursorAfter(run))
			break
		}
	}
	return doc, nil
}
