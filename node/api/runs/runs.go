package runs

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// RunStatus returns the status of a run, given the latest attempt of its root step.
func RunStatus(root *state.Execution) string {
	switch {
	case root == nil || root.Result == nil && root.Session == "" && !root.IsReleased():
		return StatusQueued
	case root.Result == nil:
		return StatusRunning
	}
	return OutcomeStatus(root.Result.Type.String())
}

// OutcomeStatus returns the status of a run that ended with the given result type.
func OutcomeStatus(outcome string) string {
	switch outcome {
	case state.ResultValue.String():
		return StatusCompleted
	case state.ResultCancelled.String():
		return StatusCancelled
	case state.ResultAbandoned.String():
		return StatusAbandoned
	default:
		return StatusFailed
	}
}

// Run serves or streams the run document.
func Run(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	if base.WantsStream(r) {
		return streamRun(s, w, r, runStreamFormat{send: sendSteps, minInterval: base.MinEventInterval})
	}
	v, run, err := ReadVisibleRun(s, w, r)
	if err != nil {
		return err
	}
	doc := NewRunDoc(v, run.ViewedFrom, run.ID)
	addMetricDefinitions(s.Metrics.Definitions(r.Context(), run.ID), doc.Steps)
	s.WriteReply(w, r, doc)
	return nil
}

// AwaitRun responds when the root step of a run has an outcome, or when the timeout expires.
func AwaitRun(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.AwaitRunQuery) (*apitype.AwaitedDoc, error) {
	id := params.RunID
	var doc apitype.AwaitedDoc
	v, err := Await(s, w, r, params.WorkspaceID, []string{id}, params.TimeoutMs, func(ctx context.Context, v *state.View) (bool, error) {
		runView, result, err := Outcome(ctx, s, v, params.WorkspaceID, id)
		if result != nil {
			doc = apitype.AwaitedDoc{Done: true, Index: v.Index(), Result: values.NewResultDoc(runView, readableResult(runView, params.WorkspaceID, id, result))}
			if run, ok := FindVisibleRun(runView, params.WorkspaceID, id); ok {
				doc.Warnings = run.Latest(runView, 1).Warnings
			}
		}
		return doc.Done, err
	})
	if err != nil {
		return nil, err
	}
	if !doc.Done {
		doc = apitype.AwaitedDoc{Index: v.Index(), Reasons: NewReasons(v).ForRun(id), Questions: awaitedInputs(v, id)}
	}
	return &doc, nil
}

// Await waits for runs, as seen from a workspace, until check reports true or timeout milliseconds
// have passed. It returns the last view that check was called with.
func Await(s *base.Service, w http.ResponseWriter, r *http.Request, workspace string, runs []string, timeout int64,
	check func(context.Context, *state.View) (bool, error)) (*state.View, error) {
	snap, err := s.ReadRuns(w, r, workspace, runs...)
	if err != nil {
		return nil, err
	}
	ctx, done, err := s.BeginLongRequest(r)
	if err != nil {
		return nil, err
	}
	defer done()
	waitCtx, cancel := context.WithTimeout(ctx, time.Duration(timeout)*time.Millisecond)
	defer cancel()
	// The reads in check may outlast the wait, because a run may have to be read from the archive.
	v, _, err := WaitUntil(waitCtx, s, snap.View, func(v *state.View) (bool, error) { return check(ctx, v) })
	if err != nil {
		return nil, err
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(base.ReplyTimeout))
	w.Header().Set("Coflux-Index", strconv.FormatUint(v.Index(), 10))
	return v, nil
}

// Outcome returns the final result of a run, or nil if there is none yet, and a view that contains
// what the result refers to.
func Outcome(ctx context.Context, s *base.Service, v *state.View, workspace, id string) (*state.View, *state.Result, error) {
	v, err := s.Archive.WithRelated(ctx, v, id)
	if err != nil {
		return nil, nil, err
	}
	run, ok := FindVisibleRun(v, workspace, id)
	if !ok {
		return v, nil, RunNotFound(v, workspace, id)
	}
	if root := run.Latest(v, 1); root != nil {
		return v, query.Outcome(v, root.ID()), nil
	}
	return v, nil, nil
}

// readableResult returns the result for a client that waits for a run with the given outcome. If a
// generator has raised an exception, that is its stream, so that a late client still gets the items.
func readableResult(v *state.View, workspace, id string, outcome *state.Result) *state.Result {
	if run, ok := FindVisibleRun(v, workspace, id); ok && outcome.Type == state.ResultError {
		if e := query.RaisedGenerator(v, run.Latest(v, 1)); e != nil {
			return e.Result
		}
	}
	return outcome
}

// WaitUntil calls check on the state, and again whenever the data that it read changes, until check
// returns true or ctx is done.
func WaitUntil(ctx context.Context, s *base.Service, v *state.View, check func(*state.View) (bool, error)) (last *state.View, found bool, err error) {
	for {
		v = v.Watching()
		if found, err := check(v); found || err != nil {
			return v, found, err
		}
		waitCtx, cancel := context.WithTimeout(ctx, base.RecheckInterval)
		_ = v.Changed().Wait(waitCtx) // check runs again either way
		cancel()
		if ctx.Err() != nil {
			// The steps that are waiting now may not have existed when the watch began.
			if snap, err := s.State.Read(context.WithoutCancel(ctx), true); err == nil {
				v = snap.View
			}
			return v, false, nil
		}
		snap, err := s.State.Read(ctx, true)
		if err != nil && ctx.Err() != nil { // the wait ended during the read
			return v, false, nil
		}
		if err != nil {
			return v, false, err
		}
		v = snap.View
	}
}
