package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
)

// awaitedRun is the status of a run.
type awaitedRun struct {
	Status string `json:"status"` // as in the list of runs, or "missing"
	Result any    `json:"result"` // nil until the run has an outcome
	// ExecutionID is the latest attempt of the root step, which can be cancelled. It is set only
	// while there is no outcome.
	ExecutionID string `json:"executionId,omitempty"`
	// Exact is the pickled form that Python needs, besides the value or error, to reconstruct the
	// original object. Where identifies the step that raised the error.
	Exact string `json:"exact,omitempty"`
	Where string `json:"where,omitempty"`
	// Reasons explain why executions that the run waits for cannot start, or why the run is
	// missing.
	Reasons []string `json:"reasons,omitempty"`
}

// maxAwaited is the maximum number of runs that one request can wait for.
const maxAwaited = 1000

// awaitRuns responds as soon as any of the runs is finished or missing, and lists all such runs. If
// there are none when the timeout expires, it reports the status of each run. This lets a client
// wait for any number of runs with one request.
func (s *Server) awaitRuns(w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.AwaitRunsRequest) (*awaitedRunsDoc, error) {
	workspace, ids := req.WorkspaceID, req.RunIDs
	if len(ids) == 0 || len(ids) > maxAwaited {
		b.Invalid("runIds", fmt.Sprintf("a list of 1 to %d run ids", maxAwaited))
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	runs := map[string]awaitedRun{}
	v, err := s.await(w, r, workspace, ids, min(req.TimeoutMs, maxAwait), func(ctx context.Context, v *state.View) (bool, error) {
		for _, id := range ids {
			runView, result, err := s.outcome(ctx, v, workspace, id)
			switch {
			case err != nil && asError(err).Code == scheduler.CodeNotFound:
				runs[id] = awaitedRun{Status: "missing", Reasons: []string{asError(err).Message}}
			case err != nil:
				return false, err
			case result != nil:
				runs[id] = newAwaitedRun(runView, result)
			}
		}
		return len(runs) > 0, nil
	})
	if err != nil {
		return nil, err
	}
	if len(runs) == 0 {
		addPendingRuns(v, workspace, ids, runs)
	}
	return &awaitedRunsDoc{runs}, nil
}

// addPendingRuns adds the status of runs that have no outcome yet.
func addPendingRuns(v *state.View, workspace string, ids []string, runs map[string]awaitedRun) {
	reasons := newReasons(v)
	for _, id := range ids {
		run, ok := findVisibleRun(v, workspace, id)
		if !ok {
			continue
		}
		if root := run.latest(v, 1); root != nil {
			last := scheduler.Last(v, root.ID())
			runs[id] = awaitedRun{Status: runStatus(last), ExecutionID: root.ID().String(), Reasons: reasons.forRun(id)}
		}
	}
}

func newAwaitedRun(v *state.View, result *state.Result) awaitedRun {
	doc := awaitedRun{Status: outcomeStatus(result.Type.String()), Result: newResultDoc(v, result)}
	if result.Value != nil {
		doc.Exact = result.Value.Pickle
	}
	if result.Error != nil {
		doc.Exact, doc.Where = result.Error.Pickle, result.Error.Location
	}
	return doc
}

// awaitedRunsDoc is the reply of /api/await_runs.
type awaitedRunsDoc struct {
	Runs map[string]awaitedRun `json:"runs"` // finished or missing runs by id; all runs if the timeout expires before any is finished or missing
}
