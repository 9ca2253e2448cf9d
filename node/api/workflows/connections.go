package workflows

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// maxAwaitedCalls is the maximum number of calls that one request can wait for.
const maxAwaitedCalls = 5000

// MaxNestedRuns is the maximum number of nested runs that are listed for one call.
const MaxNestedRuns = 100

// OpenConnection starts a run to which the client adds calls.
func OpenConnection(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.OpenConnectionRequest) (*apitype.Connection, error) {
	if err := checkPython(req.Python); err != nil {
		return nil, err
	}
	q := &connections.OpenConnection{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: req.Name, Python: req.Python,
		Priority: req.Priority, Requires: req.Requires, Labels: req.Labels}
	reply, err := s.DecideInWorkspace(w, r, q.Workspace, q, &q.RequestID)
	if err != nil {
		return nil, err
	}
	return &apitype.Connection{RunID: reply.RunID, TimeoutMs: connections.ConnectionTimeout}, nil
}

// SubmitCalls adds calls to the run of a connection, and keeps the connection open.
func SubmitCalls(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.SubmitCallsRequest) (*apitype.Executions, error) {
	if len(req.Calls) > connections.MaxCalls {
		b.Invalid("calls", fmt.Sprintf("a list of at most %d calls", connections.MaxCalls))
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	snap, err := s.ReadRuns(w, r, req.WorkspaceID, req.RunID)
	if err != nil {
		return nil, err
	}
	q := &connections.SubmitCalls{Workspace: req.WorkspaceID, Run: req.RunID}
	if len(req.Calls) > 0 {
		runtime, err := resolveRuntime(snap.View, req.WorkspaceID, req.Runtime)
		if err != nil {
			return nil, err
		}
		if q.Calls, err = parseCalls(r.Context(), s, runtime, req.Calls); err != nil {
			return nil, err
		}
		for i, doc := range req.Calls {
			if call := &q.Calls[i]; call.Sent == nil {
				definition.CompleteOptions(
					snap.View, req.WorkspaceID, call.Module, call.Target, &call.Options, doc.EditionDefaults)
			}
		}
	}
	return decideCalls(s, w, r, q)
}

// CancelCalls cancels calls, and lists those that are now cancelled.
func CancelCalls(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.CancelCallsRequest) (*apitype.Executions, error) {
	if len(req.ExecutionIDs) > connections.MaxCalls {
		b.Invalid("executionIds", fmt.Sprintf("a list of at most %d execution ids", connections.MaxCalls))
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	if _, err := s.ReadRuns(w, r, req.WorkspaceID, runsOf(req.ExecutionIDs)...); err != nil {
		return nil, err
	}
	return decideCalls(s, w, r, &connections.CancelCalls{Workspace: req.WorkspaceID, Executions: req.ExecutionIDs, OnlyQueued: req.OnlyQueued})
}

// decideCalls submits a scheduler request and returns the executions listed in the reply.
func decideCalls(
	s *base.Service, w http.ResponseWriter, r *http.Request, q core.RequestFor[connections.CallsResponse],
) (*apitype.Executions, error) {
	reply, err := s.DecideAsCaller(w, r, q)
	if err != nil {
		return nil, err
	}
	return &apitype.Executions{ExecutionIDs: apitype.OrEmpty(reply.Executions.IDs)}, nil
}

func CloseConnection(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.CloseConnectionRequest) error {
	if _, err := s.ReadRuns(w, r, req.WorkspaceID, req.RunID); err != nil {
		return err
	}
	_, err := s.DecideAsCaller(w, r, &connections.CloseConnection{Workspace: req.WorkspaceID, Run: req.RunID, Cancel: req.Cancel})
	return err
}

// runsOf returns the distinct runs of executions.
func runsOf(executions []string) []string {
	runs := map[string]bool{}
	for _, id := range executions {
		runs[state.ExtractRunID(id)] = true
	}
	return slices.Sorted(maps.Keys(runs))
}

// AwaitCalls responds as soon as any of the calls is finished or missing, and lists all such calls.
func AwaitCalls(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.AwaitCallsRequest) (*apitype.AwaitedCalls, error) {
	if len(req.ExecutionIDs) == 0 || len(req.ExecutionIDs) > maxAwaitedCalls {
		b.Invalid("executionIds", fmt.Sprintf("a list of 1 to %d execution ids", maxAwaitedCalls))
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	var doc *apitype.AwaitedCalls
	runIDs := runsOf(req.ExecutionIDs)
	v, err := runs.Await(s, w, r, req.WorkspaceID, runIDs, min(req.TimeoutMs, base.MaxAwait), func(ctx context.Context, v *state.View) (_ bool, err error) {
		for _, run := range runIDs {
			if v.Run(run) != nil {
				continue // finding its related runs would read all of its steps
			}
			if v, err = s.Archive.WithRelated(ctx, v, run); err != nil {
				return false, err
			}
		}
		doc = NewAwaitedCallsDoc(v, req.WorkspaceID, req.ExecutionIDs)
		return len(doc.Calls) > 0, nil
	})
	if err != nil {
		return nil, err
	}
	if len(doc.Calls) == 0 && req.TimeoutMs > 0 {
		for _, run := range runIDs {
			if _, visible := runs.FindVisibleRun(v, req.WorkspaceID, run); visible {
				doc.Reasons = append(doc.Reasons, runs.NewReasons(v).ForRun(run)...)
			}
		}
	}
	return doc, nil
}

func NewAwaitedCallsDoc(v *state.View, workspace string, executions []string) *apitype.AwaitedCalls {
	doc := &apitype.AwaitedCalls{Calls: map[string]apitype.AwaitedRun{}, Started: []string{}, Runs: map[string]string{}, NestedRuns: map[string][]string{}, NestedRunTotals: map[string]int{}}
	for _, name := range executions {
		e := query.Visible(v, workspace, name)
		if e == nil {
			doc.Calls[name] = apitype.AwaitedRun{Status: "missing", Reasons: []string{"execution " + name + " does not exist in this workspace"}}
			continue
		}
		if e.Result != nil && e.Result.Type == state.ResultSpawned {
			doc.Runs[name] = state.ExtractRunID(e.Result.Link)
		}
		if result := query.Outcome(v, e.ID()); result != nil {
			doc.Calls[name] = runs.NewAwaitedRun(v, result)
			step := e.ID().StepID()
			if run := doc.Runs[name]; run != "" {
				step = state.StepID{Run: run, Number: 1}
			}
			if nested := nestedRuns(v, e.Workspace, step); len(nested) > MaxNestedRuns {
				doc.NestedRuns[name] = nested[:MaxNestedRuns]
				doc.NestedRunTotals[name] = len(nested)
			} else if len(nested) > 0 {
				doc.NestedRuns[name] = nested
			}
		} else if connections.Started(e) {
			doc.Started = append(doc.Started, name)
		}
	}
	return doc
}

// nestedRuns returns the runs that a step's descendants in a workspace have started, nearest first.
func nestedRuns(v *state.View, workspace string, step state.StepID) (runs []string) {
	seen := map[string]bool{}
	for pending := []state.StepID{step}; len(pending) > 0; pending = pending[1:] {
		for e := range v.Attempts(pending[0]) {
			if e.Workspace != workspace {
				continue
			}
			for child := range v.Children(e.ID()) {
				pending = append(pending, child.ID())
			}
			if e.Result == nil || e.Result.Type != state.ResultSpawned {
				continue
			}
			if run := state.ExtractRunID(e.Result.Link); !seen[run] {
				runs, seen[run] = append(runs, run), true
				pending = append(pending, state.StepID{Run: run, Number: 1})
			}
		}
	}
	return runs
}
