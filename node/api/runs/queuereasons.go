package runs

import (
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// reasons explains why executions cannot start even though slots are free. It caches the result for
// each run. Reasons depend on the sessions rather than on the execution's row, so they are
// recomputed for each document, and a stream resends a step when its reason changes.
type reasons struct {
	view      *state.View
	explainer *why.Explainer
	runs      map[string][]string
}

func NewReasons(v *state.View) reasons {
	return reasons{v, why.NewExplainer(v), map[string][]string{}}
}

// forExecution returns the reason that an execution is blocked or, if it called a workflow, a
// reason from the run that it waits for. It returns "" if there is none.
func (r reasons) forExecution(e *state.Execution) string {
	switch {
	case e.Queued():
		return r.explainer.Queued(e)
	case r.view.HeldOnceKey(e) != "":
		return "held until an operator has checked its once= key: see 'coflux once missing'"
	case e.Result == nil || e.Result.Link == "":
		return ""
	}
	linked := query.Last(r.view, e.ID())
	switch {
	case linked == nil || linked.Result != nil:
		return ""
	case linked.Run == e.Run:
		return r.forExecution(linked)
	}
	if runReasons := r.ForRun(linked.Run); len(runReasons) > 0 {
		return runReasons[0]
	}
	return ""
}

// ForRun returns the distinct reasons why a run's executions are blocked.
func (r reasons) ForRun(id string) []string {
	if cached, ok := r.runs[id]; ok {
		return cached
	}
	r.runs[id] = nil // breaks cycles
	distinct := map[string]bool{}
	for e := range r.view.RunExecutions(id, 0) {
		distinct[r.forExecution(e)] = true
	}
	delete(distinct, "")
	r.runs[id] = slices.Sorted(maps.Keys(distinct))
	return r.runs[id]
}

// awaitedInputs returns the open inputs that a run is waiting for, including the inputs of the
// workflows that it called. A user who is waiting for the run needs to see those too.
func awaitedInputs(v *state.View, run string) (ids []string) {
	seen := map[string]bool{run: true}
	for runs := []string{run}; len(runs) > 0; runs = runs[1:] {
		for in := range v.RunInputs(runs[0]) {
			if in.Event == nil && !hasResponse(in) && calls.IsAwaited(v, in.ID()) {
				ids = append(ids, in.ID().String())
			}
		}
		for e := range v.RunExecutions(runs[0], 0) {
			if e.Result == nil || e.Result.Link == "" {
				continue
			}
			if linked := query.Last(v, e.ID()); linked != nil && linked.Result == nil && !seen[linked.Run] {
				seen[linked.Run] = true
				runs = append(runs, linked.Run)
			}
		}
	}
	return ids
}
