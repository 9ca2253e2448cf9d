// Package streams reads stream items from a node's state and archive, for its agent and for
// attached workers.
package streams

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Source reads stream items. LinearizableView returns a view that contains everything committed so
// far.
type Source struct {
	Store            *state.Store
	LinearizableView func(context.Context) (*state.View, error)
	Archive          *archive.Reader
}

// Next returns up to limit items starting at item, blocking until one is available. If no more
// items will follow, it returns the stream's final status.
func (n Source) Next(ctx context.Context, workspace, stream string, item int64, limit int) ([]state.Value, *state.StreamEnd, error) {
	id, _ := state.ParseStreamID(stream)
	for refreshed := false; ; {
		view, err := n.Archive.WithRun(ctx, n.Store.View().Watching(), id.Run)
		if err != nil {
			return nil, readErrorStatus(fmt.Errorf("run %s is archived and cannot be read right now: %w", id.Run, err)), ctx.Err()
		}
		s := view.Stream(id)
		if view.Run(id.Run) == nil { // the run is being archived or restored, so some of the items may be missing
			s = nil
		}
		if s == nil && !refreshed { // this node may lag slightly behind the leader
			_, err := n.LinearizableView(ctx)
			if refreshed = err == nil; !refreshed && !clock.Sleep(ctx, retryDelay) {
				return nil, nil, ctx.Err()
			}
			continue
		}
		if s == nil || view.Project(s.Workspace) != view.Project(workspace) {
			return nil, &state.StreamEnd{Reason: "not_found"}, nil
		}
		items, err := n.Archive.Items(ctx, view, id, item)
		if len(items) > 0 {
			return items[:min(limit, len(items))], nil, nil
		}
		if err != nil && ctx.Err() == nil {
			return nil, readErrorStatus(err), nil
		}
		if finalStatus := query.StreamEnding(view, s); finalStatus != nil {
			return nil, finalStatus, nil
		}
		if err := view.Changed().Wait(ctx); err != nil {
			return nil, nil, err
		}
	}
}

// readErrorStatus returns the final status that readers get if the items of a stream cannot be
// read.
func readErrorStatus(err error) *state.StreamEnd {
	return &state.StreamEnd{Reason: query.StreamErrored, Error: &state.Error{Type: protocol.TypeInternal, Message: err.Error()}}
}

// Workspace returns the workspace of a session. It waits for the session, which may only just have
// been opened.
func (n Source) Workspace(ctx context.Context, session string) string {
	for ctx.Err() == nil {
		if s := n.Store.View().Session(session); s != nil {
			return s.Workspace
		}
		clock.Sleep(ctx, retryDelay)
	}
	return ""
}

// ReadHandler serves a worker's requests for stream items.
type ReadHandler struct {
	Source    Source
	Workspace func(context.Context) string
	Send      func(*wire.Frame)

	mu   sync.Mutex // guards the field below
	Open map[uint64]context.CancelFunc
}

// Read serves one request.
func (r *ReadHandler) Read(ctx context.Context, req *wire.ReadStream) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if req.Cancel {
		if stop := r.Open[req.Number]; stop != nil {
			stop()
		}
		return
	}
	ctx, stop := context.WithCancel(ctx)
	r.Open[req.Number] = stop
	go func() {
		items, finalStatus, err := r.Source.Next(ctx, r.Workspace(ctx), req.Stream, max(req.Item, 0), max(req.Limit, 1)) // a worker's values are not trusted
		if err == nil {
			r.Send(&wire.Frame{StreamPart: &wire.StreamPart{Number: req.Number, Items: items, Ending: finalStatus}})
		}
		stop()
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.Open, req.Number)
	}()
}

const retryDelay = 50 * time.Millisecond
