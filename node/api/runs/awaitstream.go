package runs

import (
	"context"
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// AwaitStream responds as soon as a target has a stream at or after a position in a run, or the run
// has finished without one.
func AwaitStream(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.AwaitStreamQuery) (*apitype.AwaitedStream, error) {
	next := &apitype.AwaitedStream{Step: int(params.Step), Position: int(params.Position)}
	_, err := Await(s, w, r, params.WorkspaceID, []string{params.RunID}, params.TimeoutMs, func(ctx context.Context, v *state.View) (bool, error) {
		v, result, err := Outcome(ctx, s, v, params.WorkspaceID, params.RunID)
		if err != nil {
			return false, err
		}
		run, _ := FindVisibleRun(v, params.WorkspaceID, params.RunID)
		if run.seekStream(v, params.Target, next) {
			return next.StreamID != "", nil
		}
		if query.HasContinued(v, run.ID) {
			return false, core.Refuse(core.CodeBadRequest, "run %s has continued as run %s: follow the streams of that run", run.ID, run.Continuation.Next)
		}
		if result != nil && !query.WritesStreams(v, run.Latest(v, 1)) { // a generator makes calls after its result
			next.Outcome = new(NewAwaitedRun(v, result))
		}
		return next.Outcome != nil, nil
	})
	if err != nil {
		return nil, err
	}
	return next, nil
}

// seekStream advances next to a stream of the target, or to a call that may still open one. It
// reports whether there is either. It never passes such a call, so all clients see the same order.
func (r VisibleRun) seekStream(v *state.View, target string, next *apitype.AwaitedStream) bool {
	searched := 0
	for e := range v.RunExecutions(r.ID, next.Step) {
		if e.Step > next.Step {
			next.Step, next.Position = e.Step, 0
		}
		if e.Step == searched || !r.ShowsExecution(e) || target != e.Target && target != e.Module+"/"+e.Target {
			continue
		}
		searched = e.Step
		if ids := r.streamsOfStep(v, e.ID().StepID()); next.Position < len(ids) {
			next.StreamID = ids[next.Position]
			return true
		}
		if last := query.Last(v, r.Latest(v, e.Step).ID()); last != nil && last.Result == nil {
			return true
		}
	}
	return false
}

// streamsOfStep returns the streams that a step has written, or has received from a cache or a
// called workflow, oldest first.
func (r VisibleRun) streamsOfStep(v *state.View, step state.StepID) (ids []string) {
	written := slices.SortedFunc(v.StreamsByStep(step), func(a, b *state.Stream) int { return a.Index - b.Index })
	for e := range v.Attempts(step) {
		if !r.ShowsExecution(e) {
			continue
		}
		for _, s := range written {
			if s.Attempt == e.Attempt {
				ids = append(ids, s.ID().String())
			}
		}
		if e.Result == nil || e.Result.Link == "" {
			continue
		}
		if result := query.Outcome(v, e.ID()); result != nil && result.Value != nil {
			ids = append(ids, query.StreamsIn([]state.Value{*result.Value})...)
		}
	}
	return ids
}
