package api

import (
	"context"
	"iter"
	"net/http"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// Archive provides access to the runs that have been moved out of the state tables.
type Archive interface {
	runindex.Archive
	// Find returns a run of a pack, and Search the IDs of those that contain all terms.
	Find(ctx context.Context, pack *state.Pack, id string) (archive.Run, error)
	Search(ctx context.Context, v *state.View, pack *state.Pack, terms []string) (map[string]bool, error)
	// WithRelated returns v extended with the archived rows that a run's document needs: the run
	// itself, or other runs that it refers to.
	WithRelated(ctx context.Context, v *state.View, run string) (*state.View, error)
	// WithRun returns a view that contains the rows of a run, even an archived one. It adds nothing
	// that the run refers to, and repeated calls for the same run are cheap.
	WithRun(ctx context.Context, v *state.View, run string) (*state.View, error)
	// List returns archived runs, newest first.
	List(ctx context.Context, v *state.View, q archive.Query) ([]archive.Run, error)
	// Each iterates over all archived runs that match a query, roughly newest first. An error ends
	// the iteration.
	Each(ctx context.Context, v *state.View, q archive.Query) iter.Seq2[*archive.Run, error]
	// Items returns the items of a stream starting at item, as many as one read yields. It returns
	// an empty list if there are none yet.
	Items(ctx context.Context, v *state.View, id state.StreamID, item int64) ([]state.Value, error)
}

// runStatus returns the status of a run, given the latest attempt of its root step.
func runStatus(root *state.Execution) string {
	switch {
	case root == nil || root.Result == nil && root.Session == "" && !root.IsReleased():
		return statusQueued
	case root.Result == nil:
		return statusRunning
	}
	return outcomeStatus(root.Result.Type.String())
}

// outcomeStatus returns the status of a run that ended with the given result type.
func outcomeStatus(outcome string) string {
	switch outcome {
	case state.ResultValue.String():
		return statusCompleted
	case state.ResultCancelled.String():
		return statusCancelled
	case state.ResultAbandoned.String():
		return statusAbandoned
	default:
		return statusFailed
	}
}

// run serves or streams the run document.
func (s *Server) run(w http.ResponseWriter, r *http.Request) error {
	if wantsStream(r) {
		return s.streamRun(w, r, runStreamFormat{send: s.sendSteps, minInterval: minEventInterval})
	}
	v, run, err := s.readVisibleRun(w, r)
	if err != nil {
		return err
	}
	doc := newRunDoc(v, run.viewedFrom, run.ID)
	addMetricDefinitions(s.Metrics.Definitions(r.Context(), run.ID), doc.Steps)
	s.writeReply(w, r, doc)
	return nil
}

const (
	// maxAwait is the maximum timeout of await_run, in milliseconds.
	maxAwait = 5 * 60 * 1000
	// recheckInterval is how often a waiter rereads the state without being woken, because a view's
	// watch ends silently when the replica is restored from a snapshot.
	recheckInterval = 5 * time.Second
)

// awaitRun responds when the root step of a run has an outcome, or when the timeout expires.
func (s *Server) awaitRun(w http.ResponseWriter, r *http.Request, params *apitype.AwaitRunQuery) (*apitype.AwaitedDoc, error) {
	id := params.RunID
	var doc apitype.AwaitedDoc
	v, err := s.await(w, r, params.WorkspaceID, []string{id}, params.TimeoutMs, func(ctx context.Context, v *state.View) (bool, error) {
		runView, result, err := s.outcome(ctx, v, params.WorkspaceID, id)
		if result != nil {
			doc = apitype.AwaitedDoc{Done: true, Index: v.Index(), Result: newResultDoc(runView, readableResult(runView, params.WorkspaceID, id, result))}
			if run, ok := findVisibleRun(runView, params.WorkspaceID, id); ok {
				doc.Warnings = run.latest(runView, 1).Warnings
			}
		}
		return doc.Done, err
	})
	if err != nil {
		return nil, err
	}
	if !doc.Done {
		doc = apitype.AwaitedDoc{Index: v.Index(), Reasons: newReasons(v).forRun(id), Questions: awaitedInputs(v, id)}
	}
	return &doc, nil
}

// await waits for runs, as seen from a workspace, until check reports true or timeout milliseconds
// have passed. It returns the last view that check was called with.
func (s *Server) await(w http.ResponseWriter, r *http.Request, workspace string, runs []string, timeout int64,
	check func(context.Context, *state.View) (bool, error)) (*state.View, error) {
	snap, err := s.readRuns(w, r, workspace, runs...)
	if err != nil {
		return nil, err
	}
	ctx, done, err := s.beginLongRequest(r)
	if err != nil {
		return nil, err
	}
	defer done()
	waitCtx, cancel := context.WithTimeout(ctx, time.Duration(timeout)*time.Millisecond)
	defer cancel()
	// The reads in check may outlast the wait, because a run may have to be read from the archive.
	v, _, err := s.waitUntil(waitCtx, snap.View, func(v *state.View) (bool, error) { return check(ctx, v) })
	if err != nil {
		return nil, err
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(replyTimeout))
	w.Header().Set("Coflux-Index", strconv.FormatUint(v.Index(), 10))
	return v, nil
}

// outcome returns the final result of a run, or nil if there is none yet, and a view that contains
// what the result refers to.
func (s *Server) outcome(ctx context.Context, v *state.View, workspace, id string) (*state.View, *state.Result, error) {
	v, err := s.Archive.WithRelated(ctx, v, id)
	if err != nil {
		return nil, nil, err
	}
	run, ok := findVisibleRun(v, workspace, id)
	if !ok {
		return v, nil, runNotFound(v, workspace, id)
	}
	if root := run.latest(v, 1); root != nil {
		return v, core.Outcome(v, root.ID()), nil
	}
	return v, nil, nil
}

// readableResult returns the result for a client that waits for a run with the given outcome. If a
// generator has raised an exception, that is its stream, so that a late client still gets the items.
func readableResult(v *state.View, workspace, id string, outcome *state.Result) *state.Result {
	if run, ok := findVisibleRun(v, workspace, id); ok && outcome.Type == state.ResultError {
		if e := core.RaisedGenerator(v, run.latest(v, 1)); e != nil {
			return e.Result
		}
	}
	return outcome
}

// waitUntil calls check on the state, and again whenever the data that it read changes, until check
// returns true or ctx is done.
func (s *Server) waitUntil(ctx context.Context, v *state.View, check func(*state.View) (bool, error)) (last *state.View, found bool, err error) {
	for {
		v = v.Watching()
		if found, err := check(v); found || err != nil {
			return v, found, err
		}
		waitCtx, cancel := context.WithTimeout(ctx, recheckInterval)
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
