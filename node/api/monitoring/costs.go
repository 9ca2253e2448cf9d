package monitoring

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/machines"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/node/telemetry/costs"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// defaultCostsPeriod is how far back costs are summed unless the client specifies a start.
const defaultCostsPeriod = 30 * 24 * time.Hour

// Costs serves the resource usage of runs.
func Costs(s *base.Service, w http.ResponseWriter, r *http.Request) (apitype.Costs, error) {
	return sumCosts(s, w, r, 100)
}

// CostsCSV serves the resource usage of runs as CSV.
func CostsCSV(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	doc, err := sumCosts(s, w, r, math.MaxInt32)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "text/csv; charset=utf-8")
	w.Header().Set("Content-Disposition", `attachment; filename="costs.csv"`)
	_ = doc.WriteCSV(w) // fails only if the client disconnected
	return nil
}

// sumCosts aggregates the resource usage of the runs that a request selects.
func sumCosts(s *base.Service, w http.ResponseWriter, r *http.Request, defaultRows int64) (doc apitype.Costs, err error) {
	var params apitype.CostsQuery
	filter, err := runs.ParseRunQuery(r, &params)
	if err != nil {
		return doc, err
	}
	sum, err := costs.NewSum(cmp.Or(params.By, "workflow"))
	if err != nil {
		return doc, base.Invalid("by", "invalid", err.Error())
	}
	id, rows := params.RunID, int(cmp.Or(params.Limit, defaultRows))
	snap, err := s.ReadRuns(w, r, filter.Workspace, id)
	if err != nil {
		return doc, err
	}
	until := cmp.Or(filter.Before, max(time.Now().UnixMilli(), snap.View.Time()))
	if id == "" {
		filter.Since = cmp.Or(filter.Since, until-defaultCostsPeriod.Milliseconds())
		err = addRuns(r.Context(), s, snap.View, filter, sum)
		doc = sum.Document(filter.Since, until, rows)
		if filter.Module+filter.Target == "" && len(filter.Statuses)+len(filter.Search) == 0 {
			doc.Pools = machines.PoolCosts(snap.View, filter.Workspace, filter.Since, until)
		}
		return doc, err
	}
	v, err := s.Archive.WithRun(r.Context(), snap.View, id)
	if err != nil {
		return doc, err
	}
	run, ok := runs.FindVisibleRun(v, filter.Workspace, id)
	if !ok {
		return doc, runs.RunNotFound(v, filter.Workspace, id)
	}
	sum.Add(withCosts(v, run.Run))
	return sum.Document(run.CreatedAt, until, rows), nil
}

func addRuns(ctx context.Context, s *base.Service, v *state.View, filter runs.RunFilter, sum *costs.Sum) error {
	live := runs.IndexRuns(ctx, s, v, runindex.Query{Workspace: filter.Workspace, Unarchived: true})
	for run := range live.NewestRuns(func(k *runindex.Kind) bool { return !k.New && filter.MatchesKind(k) }) {
		if (filter.Before == 0 || run.Compare(filter.Before, filter.BeforeID) < 0) && live.Matches(&filter, run) {
			sum.Add(withCosts(v, v.Run(run.ID())))
		}
	}
	q, ok := filter.Query(0)
	if !ok {
		return nil
	}
	for run, err := range s.Archive.Each(ctx, v, q) {
		if err != nil {
			return err
		}
		sum.Add(run)
	}
	return nil
}

// withCosts converts a live run to its archive form, with only the fields needed for costs.
func withCosts(v *state.View, run *state.Run) *archive.Run {
	return &archive.Run{Run: run.ID, Module: run.Module, Target: run.Target, CreatedAt: run.CreatedAt, Costs: archive.RunCosts(v, run.ID),
		Owner: archive.RunOwner(v, run), RunPreview: archive.RunPreview{Labels: run.Labels}}
}

// ForgetMemory discards the memory estimate of a task or workflow.
func ForgetMemory(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.ForgetMemoryRequest) error {
	q := &settings.ResetMemoryEstimate{RequestID: req.RequestID, Workspace: req.WorkspaceID, Module: req.Module, Target: req.Target}
	return s.ChangeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}
