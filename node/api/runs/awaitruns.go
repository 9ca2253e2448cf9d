package runs

import (
	"context"
	"fmt"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// MaxAwaited is the maximum number of runs that one request can wait for.
const MaxAwaited = 1000

// AwaitRuns responds as soon as any of the runs is finished or missing, and lists all such runs. If
// there are none when the timeout expires, it reports the status of each run. This lets a client
// wait for any number of runs with one request.
func AwaitRuns(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.AwaitRunsRequest) (*apitype.AwaitedRuns, error) {
	workspace, ids := req.WorkspaceID, req.RunIDs
	if len(ids) == 0 || len(ids) > MaxAwaited {
		b.Invalid("runIds", fmt.Sprintf("a list of 1 to %d run ids", MaxAwaited))
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	runs := map[string]apitype.AwaitedRun{}
	v, err := Await(s, w, r, workspace, ids, min(req.TimeoutMs, base.MaxAwait), func(ctx context.Context, v *state.View) (bool, error) {
		for _, id := range ids {
			runView, result, err := Outcome(ctx, s, v, workspace, id)
			switch {
			case err != nil && base.AsError(err).Code == core.CodeNotFound:
				runs[id] = apitype.AwaitedRun{Status: "missing", Reasons: []string{base.AsError(err).Message}}
			case err != nil:
				return false, err
			case result != nil:
				run := NewAwaitedRun(runView, readableResult(runView, workspace, id, result))
				run.Status = OutcomeStatus(result.Type.String())
				runs[id] = run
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
	return &apitype.AwaitedRuns{Runs: runs}, nil
}

// addPendingRuns adds the status of runs that have no outcome yet.
func addPendingRuns(v *state.View, workspace string, ids []string, runs map[string]apitype.AwaitedRun) {
	reasons := NewReasons(v)
	for _, id := range ids {
		run, ok := FindVisibleRun(v, workspace, id)
		if !ok {
			continue
		}
		if root := run.Latest(v, 1); root != nil {
			last := query.Last(v, root.ID())
			runs[id] = apitype.AwaitedRun{Status: RunStatus(last), ExecutionID: root.ID().String(), Reasons: reasons.ForRun(id)}
		}
	}
}

func NewAwaitedRun(v *state.View, result *state.Result) apitype.AwaitedRun {
	doc := apitype.AwaitedRun{Status: OutcomeStatus(result.Type.String()), Result: values.NewResultDoc(v, result)}
	if result.Value != nil {
		doc.Exact = result.Value.Pickle
	}
	if result.Error != nil {
		doc.Exact, doc.Where = result.Error.Pickle, result.Error.Location
	}
	return doc
}
