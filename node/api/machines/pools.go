package machines

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/pools"
)

func Pools(s *base.Service, w http.ResponseWriter, r *http.Request) (map[string]apitype.Pool, error) {
	workspace := r.PathValue("workspace")
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	v, now, doc := snap.View, base.MeshTime(snap.View), map[string]apitype.Pool{}
	for name, report := range pools.ReportPools(v, workspace, now) {
		p := report.Pool
		entry := apitype.Pool{Name: name, Status: report.Status, Spec: newPoolSpecDoc(p.Spec), UsedMs: report.Used, ReservedMs: report.Reserved,
			Workers: report.Workers, Pending: report.Pending, Problems: newPoolProblemDocs(v, report), Launches: []apitype.Launch{}}
		if entry.Python, entry.Platform = p.Runtime(); p.Launcher != "" {
			entry.Launcher = p.LauncherName
		}
		for l := range v.Launches(p) {
			entry.Launches = append(entry.Launches, apitype.Launch{Name: l.WorkerName(), Number: l.Number, Status: pools.LaunchStatus(l), Reason: pools.LaunchReason(l),
				JobName: p.JobPrefix() + strconv.Itoa(l.Number), JobID: l.JobID, Calls: pools.LaunchCalls(v, l),
				CreatedAt: l.CreatedAt, ConnectedAt: l.ConnectedAt, EndedAt: l.EndedAt, RunningMs: l.RunningTime(now), Output: l.Output})
		}
		doc[name] = entry
	}
	return doc, nil
}

func newPoolSpecDoc(s state.PoolSpec) apitype.PoolSpec {
	doc := apitype.PoolSpec{Driver: s.Driver, Digest: s.Digest, Python: s.Python, Platform: s.Platform, Provides: s.Provides, Accepts: s.Accepts, Resources: map[string]int64{},
		Concurrency: s.Slots, MaxWorkers: s.MaxWorkers, MaxPending: s.MaxPending, TimeLimitMs: s.TimeLimit, MaxPerDayMs: s.MaxPerDay,
		IdleTimeoutMs: s.IdleTimeout, ScaleUpDelayMs: s.ScaleUpDelay, Check: s.Check}
	for name, n := range s.Resources {
		doc.Resources[name] = n / state.AmountUnit
	}
	return doc
}

func newPoolProblemDocs(v *state.View, r pools.PoolReport) []apitype.PoolProblem {
	docs := []apitype.PoolProblem{}
	for _, p := range r.Problems {
		docs = append(docs, apitype.PoolProblem{Workspace: v.Workspace(r.Pool.Workspace).Name, Pool: r.Pool.Name, Kind: p.Kind, Since: p.Since, Text: p.Text, Output: p.Output})
	}
	return docs
}

// poolProblems returns the problems that health checks report.
func poolProblems(v *state.View, workspaces map[string]apitype.Workspace) (problems []apitype.PoolProblem) {
	now := base.MeshTime(v)
	for id := range workspaces {
		for _, report := range pools.ReportPools(v, id, now) {
			report.Problems = slices.DeleteFunc(report.Problems, func(p pools.PoolProblem) bool { return p.Kind == "pending" && now-p.Since < pools.SlowLaunch })
			problems = append(problems, newPoolProblemDocs(v, report)...)
		}
	}
	slices.SortStableFunc(problems, func(a, b apitype.PoolProblem) int {
		return cmp.Or(strings.Compare(a.Workspace, b.Workspace), strings.Compare(a.Pool, b.Pool))
	})
	return problems
}

// PoolCosts returns the running time of a workspace's pools in a period, by name.
func PoolCosts(v *state.View, workspace string, since, until int64) (costs []apitype.PoolCost) {
	byName, now := map[string]*apitype.PoolCost{}, base.MeshTime(v)
	costOf := func(name string) *apitype.PoolCost {
		byName[name] = cmp.Or(byName[name], &apitype.PoolCost{Name: name})
		return byName[name]
	}
	for u := range v.WorkspacePoolUsage(workspace) {
		if u.Hour+time.Hour.Milliseconds() > since && u.Hour <= until {
			c := costOf(u.Pool)
			c.Launches, c.Failures, c.RunningMs = c.Launches+u.Launches, c.Failures+u.Failures, c.RunningMs+u.Time
		}
	}
	for p := range v.Pools(workspace) {
		for l := range v.LiveLaunches(p) {
			if l.CreatedAt <= until {
				c := costOf(p.Name)
				c.Launches, c.RunningMs = c.Launches+1, c.RunningMs+max(0, min(l.StartedAt+l.RunningTime(now), until)-max(l.StartedAt, since))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		costs = append(costs, *byName[name])
	}
	return costs
}

func EnablePool(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.PoolRequest) error {
	return changePool(s, w, r, req.WorkspaceID, &pools.EnablePool{Workspace: req.WorkspaceID, Name: req.Name, Enabled: true})
}

func DisablePool(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.PoolRequest) error {
	return changePool(s, w, r, req.WorkspaceID, &pools.EnablePool{Workspace: req.WorkspaceID, Name: req.Name})
}

func RemovePool(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.RemovePoolRequest) error {
	return changePool(s, w, r, req.WorkspaceID, &pools.RemovePool{Workspace: req.WorkspaceID, Name: req.Name, Force: req.Force})
}

func changePool(
	s *base.Service, w http.ResponseWriter, r *http.Request, workspace string, q core.RequestFor[core.NoResponse],
) error {
	if _, err := s.ReadWorkspace(w, r, workspace); err != nil {
		return err
	}
	if _, err := s.DecideAsCaller(w, r, q); err != nil {
		return err
	}
	return s.WaitApplied(r.Context(), w)
}
