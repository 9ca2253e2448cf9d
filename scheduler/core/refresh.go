package core

import (
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// maxRefreshTasks limits the names in a refresh, which each of its runs stores.
	maxRefreshTasks = 20
	// maxStepsForWarning limits the search for named tasks, which each run makes only once.
	maxStepsForWarning = 20_000
)

// CheckRefresh refuses a refresh that names an unknown target. A nil refresh is valid.
func (d *Decision) CheckRefresh(workspace string, r *state.Refresh) error {
	if r == nil {
		return nil
	}
	if len(r.Tasks) > maxRefreshTasks {
		return Refuse(CodeBadRequest, "a refresh can name at most %d tasks, not %d: refresh all tasks instead", maxRefreshTasks, len(r.Tasks))
	}
	for _, name := range r.Tasks {
		if !d.hasTarget(workspace, name) {
			return &Error{Code: CodeBadRequest, Message: "cannot refresh " + strconv.Quote(name) + ": no node of this workspace serves a task or workflow with that name",
				Hint: "use the name of the function, or MODULE/NAME", Details: map[string]string{"refresh": "unknown"}}
		}
	}
	return nil
}

func (d *Decision) hasTarget(workspace, name string) bool {
	if d.HasIdleCode(workspace) { // its tasks are unknown; the run warns if it never calls this one
		return true
	}
	for s := range d.SessionsByWorkspace(workspace) {
		if slices.ContainsFunc(s.Targets, func(t state.DeclaredTarget) bool { return namesTarget(name, t.Module, t.Name) }) {
			return true
		}
	}
	for w := range d.Workflows(workspace) {
		if namesTarget(name, w.Module, w.Name) {
			return true
		}
	}
	return false
}

func namesTarget(name, module, target string) bool {
	m, t, qualified := strings.Cut(name, "/")
	return name == target || qualified && m == module && t == target
}

func refreshes(r *state.Refresh, module, target string) bool {
	return len(r.Tasks) == 0 || slices.ContainsFunc(r.Tasks, func(name string) bool { return namesTarget(name, module, target) })
}

// isOutdated reports whether the refresh of e's run forbids it to use a cache entry, which was
// created at the given time. An entry with unknown sources is outdated (../RULES.md 20).
func (d *Decision) isOutdated(e *state.Execution, link string, createdAt int64) bool {
	r := d.Run(e.Run).Refresh
	if r == nil {
		return false
	}
	if refreshes(r, e.Module, e.Target) && createdAt < r.Since {
		return true
	}
	if run := d.Run(state.ExtractRunID(link)); run != nil && createdAt >= r.Since && query.IncludesRefresh(run.Refresh, r) {
		return false
	}
	w := query.NewSourceWalk(&d.View, query.MaxSourceSteps)
	return !w.AddLink(e, link) || slices.ContainsFunc(w.Sources, func(s state.CacheSource) bool {
		return s.At <= r.Since && refreshes(r, s.Module, s.Target)
	})
}

// evictUnfinished removes the cache key from the calls in e's workspace that e replaces and that
// are still in progress. Their later attempts would otherwise be newer than e, and their values
// would expire after that of e.
func (d *Decision) evictUnfinished(e *state.Execution) {
	for _, key := range cacheKeys(e, d.Step(e.ID().StepID())) {
		var unfinished []state.Execution
		examined := 0
		for x := range d.Cached(e.Workspace, key) {
			if examined++; examined > MaxCandidates {
				break
			}
			if x.Result == nil && x.ID().StepID() != e.ID().StepID() && (x.Session != "" || x.Attempt > 1) {
				unfinished = append(unfinished, *x)
			}
		}
		for _, x := range unfinished {
			x.CacheKey = ""
			d.Put(&x)
			// The step of a rerun in another workspace still belongs to its run's workspace.
			if step := *d.Step(x.ID().StepID()); d.Run(x.Run).Workspace == e.Workspace {
				step.CacheKey = ""
				d.Put(&step)
			}
		}
	}
}

// warnIfNotRefreshed warns if the root of a submitted run has succeeded without depending on a
// task that its refresh names.
func (d *Decision) warnIfNotRefreshed(e *state.Execution) {
	if e.Step != 1 || e.Result.Type != state.ResultValue && e.Result.Type != state.ResultCached {
		return
	}
	run := d.Run(e.Run)
	if run == nil || run.Refresh == nil || len(run.Refresh.Tasks) == 0 || run.Parent != "" {
		return
	}
	w := query.NewSourceWalk(&d.View, maxStepsForWarning)
	if !w.AddStep(e.ID().StepID()) {
		return
	}
	missing := slices.DeleteFunc(slices.Clone(run.Refresh.Tasks), func(name string) bool {
		return slices.ContainsFunc(w.Sources, func(s state.CacheSource) bool { return namesTarget(name, s.Module, s.Target) })
	})
	if len(missing) > 0 {
		d.Warn(e, "This run did not refresh "+strings.Join(missing, ", ")+", because it made no such call.")
	}
}
