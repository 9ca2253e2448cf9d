package api

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/node/telemetry/costs"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// defaultCostsPeriod is how far back costs are summed unless the client specifies a start.
const defaultCostsPeriod = 30 * 24 * time.Hour

// costs serves the resource usage of runs.
func (s *Server) costs(w http.ResponseWriter, r *http.Request) (apitype.Costs, error) {
	return s.sumCosts(w, r, 100)
}

// costsCSV serves the resource usage of runs as CSV.
func (s *Server) costsCSV(w http.ResponseWriter, r *http.Request) error {
	doc, err := s.sumCosts(w, r, math.MaxInt32)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "text/csv; charset=utf-8")
	w.Header().Set("Content-Disposition", `attachment; filename="costs.csv"`)
	_ = doc.WriteCSV(w) // fails only if the client disconnected
	return nil
}

// sumCosts aggregates the resource usage of the runs that a request selects.
func (s *Server) sumCosts(w http.ResponseWriter, r *http.Request, defaultRows int64) (doc apitype.Costs, err error) {
	var params apitype.CostsQuery
	filter, err := parseRunQuery(r, &params)
	if err != nil {
		return doc, err
	}
	sum, err := costs.NewSum(cmp.Or(params.By, "workflow"))
	if err != nil {
		return doc, invalid("by", "invalid", err.Error())
	}
	id, rows := params.RunID, int(cmp.Or(params.Limit, defaultRows))
	snap, err := s.readRuns(w, r, filter.workspace, id)
	if err != nil {
		return doc, err
	}
	until := cmp.Or(filter.before, max(time.Now().UnixMilli(), snap.View.Time()))
	if id == "" {
		filter.since = cmp.Or(filter.since, until-defaultCostsPeriod.Milliseconds())
		err = s.addRuns(r.Context(), snap.View, filter, sum)
		doc = sum.Document(filter.since, until, rows)
		if filter.module+filter.target == "" && len(filter.statuses)+len(filter.search) == 0 {
			doc.Pools = poolCosts(snap.View, filter.workspace, filter.since, until)
		}
		return doc, err
	}
	v, err := s.Archive.WithRun(r.Context(), snap.View, id)
	if err != nil {
		return doc, err
	}
	run, ok := findVisibleRun(v, filter.workspace, id)
	if !ok {
		return doc, runNotFound(v, filter.workspace, id)
	}
	sum.Add(withCosts(v, run.Run))
	return sum.Document(run.CreatedAt, until, rows), nil
}

func (s *Server) addRuns(ctx context.Context, v *state.View, filter runFilter, sum *costs.Sum) error {
	live := s.indexRuns(ctx, v, runindex.Query{Workspace: filter.workspace, Unarchived: true})
	for run := range live.NewestRuns(func(k *runindex.Kind) bool { return !k.New && filter.matchesKind(k) }) {
		if (filter.before == 0 || run.Compare(filter.before, filter.beforeID) < 0) && live.matches(&filter, run) {
			sum.Add(withCosts(v, v.Run(run.ID())))
		}
	}
	q, ok := filter.query(0)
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

func newUsageDoc(e *state.Execution) *apitype.Usage {
	u := e.Usage
	if u == nil {
		return nil
	}
	return &apitype.Usage{CPUMs: float64(u.CPU) / 1000, ReadBytes: u.Read, WrittenBytes: u.Written, Memory: u.Memory, Exact: u.Exact, MemoryOf: u.Available, OutOfMemory: u.OOMKilled}
}

// forgetMemory discards the memory estimate of a task or workflow.
func (s *Server) forgetMemory(w http.ResponseWriter, r *http.Request, req *apitype.ForgetMemoryRequest) error {
	q := &core.ResetMemoryEstimate{RequestID: req.RequestID, Workspace: req.WorkspaceID, Module: req.Module, Target: req.Target}
	return s.changeWorkspace(w, r, q.Workspace, q, &q.RequestID)
}
