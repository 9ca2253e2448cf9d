package monitoring

import (
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

const (
	// maxSampledRuns and maxSampledSteps limit the runs and steps from which typical durations are
	// computed.
	maxSampledRuns, maxSampledSteps = 5, 20_000
)

// TypicalDurations serves typical task durations, computed from a workflow's latest successful
// runs, including archived ones.
func TypicalDurations(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.Durations, error) {
	if _, err := fields.RequiredParam(r.URL.Query(), "workflow"); err != nil {
		return nil, err
	}
	filter, err := runs.ParseRunFilter(r.URL.Query())
	if err != nil {
		return nil, err
	}
	filter.Statuses = []string{runs.StatusCompleted}
	snap, err := s.ReadWorkspace(w, r, filter.Workspace)
	if err != nil {
		return nil, err
	}
	page, err := runs.RunsPage(r.Context(), s, snap.View, filter, maxSampledRuns, false)
	if err != nil {
		return nil, err
	}
	times := map[string][]int64{}
	remaining := maxSampledSteps
	for _, run := range page.Runs {
		v, err := s.Archive.WithRelated(r.Context(), snap.View, run.RunID)
		if err != nil {
			return nil, err
		}
		for e := range v.RunExecutions(run.RunID, 0) {
			if remaining--; remaining < 0 {
				break
			}
			if e.Result != nil && e.Result.Type == state.ResultValue && e.AssignedAt > 0 {
				name := e.Module + "/" + e.Target
				times[name] = append(times[name], e.CompletedAt-e.AssignedAt)
			}
		}
	}
	doc := apitype.Durations{Runs: len(page.Runs), Tasks: map[string]apitype.TaskDuration{}}
	for name, durations := range times {
		slices.Sort(durations)
		doc.Tasks[name] = apitype.TaskDuration{MedianMs: durations[len(durations)/2], Steps: len(durations)}
	}
	return &doc, nil
}
