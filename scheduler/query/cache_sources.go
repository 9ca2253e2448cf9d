package query

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

const (
	// MaxSourceSteps limits the steps that are read to find the sources of one cache entry.
	MaxSourceSteps = 1000
	// maxStoredSources limits the sources that an archived cache entry stores.
	maxStoredSources = 20
)

// CacheSources returns the targets that have contributed to the value of a step: its own, and those
// of its direct and indirect calls. It returns nil if they are unknown or too many to store.
func CacheSources(v *state.View, id state.StepID) []state.CacheSource {
	w := NewSourceWalk(v, MaxSourceSteps)
	if !w.AddStep(id) || len(w.Sources) > maxStoredSources {
		return nil
	}
	return w.Sources
}

// sourceWalk collects the sources of values. Its methods report whether they have found all of them,
// which is impossible if a call is unfinished or archived, or if the limit is reached.
type sourceWalk struct {
	view    *state.View
	limit   int
	visited map[state.StepID]bool
	Sources []state.CacheSource
}

func NewSourceWalk(v *state.View, limit int) *sourceWalk {
	return &sourceWalk{view: v, limit: limit, visited: map[state.StepID]bool{}}
}

func (w *sourceWalk) add(module, target string, at int64) {
	i := slices.IndexFunc(w.Sources, func(s state.CacheSource) bool { return s.Module == module && s.Target == target })
	if i < 0 {
		w.Sources = append(w.Sources, state.CacheSource{Module: module, Target: target, At: at})
	} else {
		w.Sources[i].At = min(w.Sources[i].At, at)
	}
}

// AddStep covers all attempts of the step, because a later one may reuse the calls of earlier ones.
func (w *sourceWalk) AddStep(id state.StepID) bool {
	if w.visited[id] {
		return true
	}
	step := w.view.Step(id)
	if step == nil || w.view.Run(id.Run) == nil || len(w.visited) >= w.limit {
		return false
	}
	w.visited[id] = true
	w.add(step.Module, step.Target, step.CreatedAt)
	for e := range w.view.Attempts(id) {
		if e.Result == nil || e.Result.Link != "" && !w.AddLink(e, e.Result.Link) {
			return false
		}
		for child := range w.view.Children(e.ID()) {
			if !w.AddStep(child.ID()) {
				return false
			}
		}
		for hit := range w.view.Hits(e.ID()) {
			if reused, ok := state.ParseExecutionID(hit.Execution); ok && !w.AddStep(reused.StepID()) {
				return false
			}
		}
	}
	return true
}

// AddLink covers the execution whose outcome e shares. In a shared namespace it may have another
// target, so its time counts for e's target too.
func (w *sourceWalk) AddLink(e *state.Execution, link string) bool {
	id, _ := state.ParseExecutionID(link)
	if step := w.view.Step(id.StepID()); step != nil && w.view.Run(id.Run) != nil {
		w.add(e.Module, e.Target, step.CreatedAt)
		return w.AddStep(step.ID())
	}
	for workspace := range w.view.Lineage(e.Workspace) {
		for k := range w.view.CachedValues(workspace.ID, e.CacheKey) {
			if k.Execution != link {
				continue
			}
			w.add(e.Module, e.Target, k.CreatedAt)
			for _, s := range k.Sources {
				w.add(s.Module, s.Target, min(s.At, k.CreatedAt)) // rewinding log time changes only CreatedAt
			}
			return len(k.Sources) > 0
		}
	}
	return false
}

// RefreshSince returns a copy of r that starts at the given log time, unless r is nil or already
// has a start. Runs whose refreshes have the same start share their new results.
func RefreshSince(r *state.Refresh, since int64) *state.Refresh {
	if r == nil || r.Since != 0 {
		return r
	}
	return &state.Refresh{Tasks: r.Tasks, Since: since}
}

// IncludesRefresh reports whether a run with the refresh a ignores everything that b does.
func IncludesRefresh(a, b *state.Refresh) bool {
	return a != nil && a.Since >= b.Since && (len(a.Tasks) == 0 || slices.Equal(a.Tasks, b.Tasks))
}
