package agent

import (
	"context"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
)

// streamSource provides the items of streams.
type streamSource interface {
	// Next waits for items and returns up to limit of them, starting at item. If no more items
	// follow, it returns how the stream ended.
	Next(ctx context.Context, workspace, stream string, item int64, limit int) (items []state.Value, ending *state.StreamEnd, err error)
}

// workerStreams reads streams from the node to which the worker is attached.
type workerStreams struct {
	a *Agent
	// The remaining fields are guarded by a.mu.
	lastNumber uint64
	pending    map[uint64]*pendingRead
}

type pendingRead struct {
	request  *wire.ReadStream
	response chan *wire.StreamPart
}

// Next implements streamSource. The node derives the workspace from the session.
func (w *workerStreams) Next(ctx context.Context, _, stream string, item int64, limit int) ([]state.Value, *state.StreamEnd, error) {
	w.a.mu.Lock()
	w.lastNumber++
	q := &pendingRead{&wire.ReadStream{Number: w.lastNumber, Stream: stream, Item: item, Limit: limit}, make(chan *wire.StreamPart, 1)}
	w.pending[q.request.Number] = q
	w.a.sendLocked(&wire.Frame{ReadStream: q.request})
	w.a.mu.Unlock()
	select {
	case part := <-q.response:
		return part.Items, part.Ending, nil
	case <-ctx.Done():
	}
	w.a.mu.Lock()
	defer w.a.mu.Unlock()
	delete(w.pending, q.request.Number)
	w.a.sendLocked(&wire.Frame{ReadStream: &wire.ReadStream{Number: q.request.Number, Cancel: true}})
	return nil, nil, ctx.Err()
}

// resendLocked resends all pending reads on a new connection. The caller must hold a.mu.
func (w *workerStreams) resendLocked() {
	for _, q := range w.pending {
		w.a.sendLocked(&wire.Frame{ReadStream: q.request})
	}
}

func (w *workerStreams) handlePart(part *wire.StreamPart) {
	w.a.mu.Lock()
	defer w.a.mu.Unlock()
	if q := w.pending[part.Number]; q != nil {
		delete(w.pending, part.Number)
		q.response <- part
	}
}
