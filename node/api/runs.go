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
	"github.com/coflux-mesh/coflux/scheduler"
)

// Archive has the runs that have left the tables.
type Archive interface {
	// Beside gives the view with what the document of a run needs and v does not have because it is archived: the run itself, or
	// others that it names.
	Beside(ctx context.Context, v *state.View, run string) (*state.View, error)
	// WithRun gives the view with the rows of a run, also if it is archived. It adds nothing that the run names, and costs little when it is
	// called again for the same run.
	WithRun(ctx context.Context, v *state.View, run string) (*state.View, error)
	// List gives archived runs, the newest first.
	List(ctx context.Context, v *state.View, q archive.Query) ([]archive.Run, error)
	// Each walks all archived runs of a query, roughly the newest first. An error ends the walk.
	Each(ctx context.Context, v *state.View, q archive.Query) iter.Seq2[*archive.Run, error]
	// Items gives what a stream has from an item on, as far as one read goes; none if there is nothing yet.
	Items(ctx context.Context, v *state.View, id state.StreamID, item int64) ([]state.Value, error)
}

// runStatus is the state of a run, told by the latest attempt of its root.
func runStatus(root *state.Execution) string {
	switch {
	case root == nil || root.Result == nil && root.Session == "":
		return statusQueued
	case root.Result == nil:
		return statusRunning
	}
	return statusOf(root.Result.Type.String())
}

// statusOf is the state of a run that has ended in a type of result.
func statusOf(outcome string) string {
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

// run answers with the run document, or streams it.
func (s *Server) run(w http.ResponseWriter, r *http.Request) error {
	if wantsStream(r) {
		return s.streamRun(w, r, runForm{send: s.sendSteps, every: eventPause})
	}
	v, run, err := s.seenRun(w, r)
	if err != nil {
		return err
	}
	doc := newRunDoc(v, run.from, run.ID)
	define(s.Metrics.Definitions(r.Context(), run.ID), doc.Steps)
	writeJSON(w, http.StatusOK, doc)
	return nil
}

// awaited is the document of /api/await_run.
type awaited struct {
	Done   bool   `json:"done"`   // false when the time was up
	Index  uint64 `json:"index"`  // of the state that was read
	Result any    `json:"result"` // null until the run is over
	// Reasons say why executions that the run waits for cannot begin, however many slots were free.
	Reasons []string `json:"reasons,omitempty"`
	// Questions are the inputs that the run waits for.
	Questions []string `json:"questions,omitempty"`
}

const (
	// maxAwait is the longest that await_run waits.
	maxAwait = 5 * 60 * 1000
	// relook is how often a waiter looks without having been told, as the watch of a view ends unnoticed when the replica
	// is restored from a snapshot.
	relook = 5 * time.Second
)

// awaitRun answers when the root of a run has its outcome, or when the time is up.
func (s *Server) awaitRun(w http.ResponseWriter, r *http.Request, params *apitype.AwaitRunQuery) (*awaited, error) {
	id := params.RunID
	var doc awaited
	v, err := s.await(w, r, params.WorkspaceID, []string{id}, params.TimeoutMs, func(ctx context.Context, v *state.View) (bool, error) {
		beside, result, err := s.outcome(ctx, v, params.WorkspaceID, id)
		if result != nil {
			doc = awaited{Done: true, Index: v.Index(), Result: newResultDoc(beside, result)}
		}
		return doc.Done, err
	})
	if err != nil {
		return nil, err
	}
	if !doc.Done {
		doc = awaited{Index: v.Index(), Reasons: newReasons(v).ofRun(id), Questions: questionsOf(v, id)}
	}
	return &doc, nil
}

// await waits for runs, as seen from a workspace, until found reports true or timeout milliseconds
// have passed. It returns the last view that found was called with.
func (s *Server) await(w http.ResponseWriter, r *http.Request, workspace string, runs []string, timeout int64,
	found func(context.Context, *state.View) (bool, error)) (*state.View, error) {
	reading, err := s.readRuns(w, r, workspace, runs...)
	if err != nil {
		return nil, err
	}
	ctx, done, err := s.lasting(r)
	if err != nil {
		return nil, err
	}
	defer done()
	wait, cancel := context.WithTimeout(ctx, time.Duration(timeout)*time.Millisecond)
	defer cancel()
	// What found reads besides may take longer than the wait: a run may have to be read from its archive.
	v, _, err := s.until(wait, reading.View, func(v *state.View) (bool, error) { return found(ctx, v) })
	if err != nil {
		return nil, err
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(replyTime))
	w.Header().Set("Coflux-Index", strconv.FormatUint(v.Index(), 10))
	return v, nil
}

// outcome gives the final result of a run, nil while there is none, and the view with what the result names.
func (s *Server) outcome(ctx context.Context, v *state.View, workspace, id string) (*state.View, *state.Result, error) {
	v, err := s.Archive.Beside(ctx, v, id)
	if err != nil {
		return nil, nil, err
	}
	run, ok := seeRun(v, workspace, id)
	if !ok {
		return v, nil, noRun(v, workspace, id)
	}
	if root := run.latest(v, 1); root != nil {
		return v, scheduler.Outcome(v, root.ID()), nil
	}
	return v, nil, nil
}

// until looks at the state, and again after each change of what was seen, until look has found something or ctx ends.
func (s *Server) until(ctx context.Context, v *state.View, look func(*state.View) (bool, error)) (last *state.View, found bool, err error) {
	for {
		v = v.Watching()
		if found, err := look(v); found || err != nil {
			return v, found, err
		}
		wait, cancel := context.WithTimeout(ctx, relook)
		_ = v.Changed().Wait(wait) // looked at again in any case
		cancel()
		if ctx.Err() != nil {
			// The steps that wait now need not have been there when the watch began.
			if reading, err := s.State.Read(context.WithoutCancel(ctx), true); err == nil {
				v = reading.View
			}
			return v, false, nil
		}
		reading, err := s.State.Read(ctx, true)
		if err != nil {
			return v, false, err
		}
		v = reading.View
	}
}
