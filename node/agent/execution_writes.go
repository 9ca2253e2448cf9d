package agent

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/streams"
	"golang.org/x/sync/semaphore"
)

const (
	// maxBufferedItemBytes is the maximum number of item bytes buffered for one request, which must
	// fit in a log entry.
	maxBufferedItemBytes = 64 << 10
	// maxBacklog is the maximum number of bytes of an execution's items that may be waiting for the
	// leader. Above this limit, the agent stops reading the execution's pipe.
	maxBacklog = 8 << 20
)

// streamWriters sends the items of the streams that an execution writes to the leader.
type streamWriters struct {
	*assignment
	status  *status
	effects *effects
	values  *executionValues
	outbox  *outbox
	idle    *idleWaits
	sigterm *sigtermWatch
	leader  leaderLink
	agent   stopAwaiter

	// backlog limits the bytes of stream items that are waiting for the leader.
	backlog semaphore.Weighted

	// mu guards these fields.
	writes        []*streamWriter // in the order in which they were opened
	releasingSlot bool            // the execution is about to release its slot
}

// streamWriter is a stream that an execution writes. All fields are guarded by mu.
type streamWriter struct {
	writers *streamWriters
	sink    protocol.Streams
	id      string
	index   int
	// items holds the items that have not been sent yet. next is the number of the first one, and
	// bytes is their share of the backlog.
	next     int64
	items    []state.Value
	bytes    int
	ending   *state.StreamEnd // to be sent after the items
	inflight int              // requests awaiting a response
	closed   bool             // the end of the stream was sent, or the leader accepts no more items
	credit   wire.Credit
	// unreadSince is when the stream last lost its readers, on the agent's clock, or 0 if it has a
	// reader.
	unreadSince time.Duration
	timer       Timer // timeout for the next item; nil if there is none
	timeout     time.Duration
}

// OpenStream opens a stream, to which the function writes items while it runs.
func (ws *streamWriters) OpenStream(
	req protocol.StreamRequest,
	sink protocol.Streams,
	reply func(protocol.StreamReply, error),
) {
	ws.effects.do(func() {
		request := &streams.OpenStream{Execution: ws.id, Position: req.Position}
		ws.outbox.sendRequest(request, func(decided core.Reply) {
			p := decided.To(request)
			if p.Err != nil {
				reply(protocol.StreamReply{}, &protocol.RequestError{Code: "stream_error", Message: p.Err.Message})
				return
			}
			id, _ := state.ParseStreamID(p.Response.Stream)
			w := &streamWriter{writers: ws, sink: sink, id: p.Response.Stream, index: id.Index, next: p.Response.Length,
				closed: p.Response.Ended,
				credit: wire.Credit{Buffer: req.Buffer, Granted: p.Response.Length}}
			ws.mu.Lock()
			ws.writes = append(ws.writes, w)
			if w.timeout = req.Timeout.Duration(); w.timeout > 0 {
				w.timer = ws.cfg.AfterFunc(w.timeout, func() { w.end(query.StreamTimeout) })
			}
			ws.mu.Unlock()
			head := p.Response.Length - 1 // items may follow as soon as the process has the reply
			reply(protocol.StreamReply{ID: w.id, Index: w.index, Head: head}, nil)
			switch {
			case p.Response.Ended: // an earlier attempt closed the stream
				sink.Close(w.index, query.StreamComplete)
			case req.Buffer != nil:
				w.grantCredit(head) // as for a stream without readers
				ws.leader.send(&wire.Frame{StreamDemand: &wire.StreamDemand{Stream: w.id, Query: true}})
			}
		})
	})
}

// grantCredit grants the function credit for more items, given the item that its slowest reader
// needs next.
func (w *streamWriter) grantCredit(item int64) {
	w.writers.mu.Lock()
	if item >= 0 {
		w.unreadSince = 0
	} else if w.unreadSince == 0 {
		w.unreadSince = w.writers.cfg.Clock()
	}
	granted := int64(0)
	if !w.closed {
		granted = w.credit.Grant(item)
	}
	w.writers.releaseSlotLocked()
	w.writers.mu.Unlock()
	if granted > 0 {
		w.sink.Demand(w.index, granted)
	}
}

// writerAt returns the writer of the stream with the given index, or nil if the execution does not
// write it. The caller must hold mu.
func (ws *streamWriters) writerAt(index int) *streamWriter {
	if i := slices.IndexFunc(ws.writes, func(w *streamWriter) bool { return w.index == index }); i >= 0 {
		return ws.writes[i]
	}
	return nil
}

// StreamItem appends an item to a stream. It blocks while the backlog is full.
func (ws *streamWriters) StreamItem(index int, item protocol.StreamItem, done func()) {
	size := min(ws.estimateSize(&item.Value), maxBacklog)
	if ws.backlog.Acquire(ws.ctx, int64(size)) != nil {
		done()
		return // the process has exited
	}
	ws.effects.do(func() {
		defer done()
		value, err := ws.values.scope.StoreValue(ws.ctx, &item.Value)
		ws.mu.Lock()
		w := ws.writerAt(index)
		alreadyEnded := w == nil || w.closed || w.ending != nil
		switch {
		case alreadyEnded:
		case err != nil:
			w.ending = &state.StreamEnd{Reason: query.StreamErrored, Error: &state.Error{Type: protocol.TypeInternal, Message: fmt.Sprintf("item %d: %v", item.Number, err)}}
			w.sendLocked()
		default:
			w.items = append(w.items, value)
			if w.timer != nil {
				w.timer.Reset(w.timeout)
			}
			if w.bytes += size; w.inflight == 0 || w.bytes > maxBufferedItemBytes {
				w.sendLocked()
			}
		}
		ws.releaseSlotLocked()
		ws.mu.Unlock()
		if alreadyEnded || err != nil {
			ws.backlog.Release(int64(size))
		}
		if !alreadyEnded && err != nil {
			w.sink.Close(index, query.StreamErrored)
		}
	})
}

// estimateSize returns an upper bound on the size of a value in a log entry, in bytes.
func (ws *streamWriters) estimateSize(v *protocol.Value) int {
	n := 64 + len(v.Value) + len(v.Pickled) + 32*len(v.Holds)
	if v.Type == "file" {
		n += ws.cfg.Values.Limit()
	}
	for _, r := range v.References {
		n += 128 + len(r)
	}
	return n
}

// CloseStream marks the end of a stream.
func (ws *streamWriters) CloseStream(index int, failure *protocol.Error) {
	arrivedAt := ws.cfg.Clock()
	ws.effects.do(func() {
		ending := &state.StreamEnd{Reason: query.StreamComplete}
		switch afterSIGTERM := ws.sigterm.followsSIGTERM(arrivedAt, failure != nil); {
		case afterSIGTERM && failure != nil:
			ending.Reason, ending.Error = query.StreamAbandoned, &state.Error{Type: protocol.TypeInternal, Message: ws.agent.stopReasonAfterSignal()}
		case afterSIGTERM:
			ws.sigterm.noteReturnAfterSIGTERM()
		case failure != nil:
			redacted := values.RedactError(ws.values.scope.Mask(), failure)
			ending.Reason = query.StreamErrored
			ending.Error = values.ResultToState(protocol.Result{Error: redacted}).Error
			ending.Error.Location = ws.values.location()
		}
		ws.mu.Lock()
		defer ws.mu.Unlock()
		if w := ws.writerAt(index); w != nil && !w.closed && w.ending == nil {
			w.ending = ending
			w.sendLocked()
		}
	})
}

// end ends a stream before its generator has finished.
func (w *streamWriter) end(reason string) {
	w.writers.mu.Lock()
	alreadyEnded := w.closed || w.ending != nil
	if !alreadyEnded {
		w.ending = &state.StreamEnd{Reason: reason}
		w.sendLocked()
	}
	w.writers.mu.Unlock()
	if !alreadyEnded {
		w.sink.Close(w.index, reason)
	}
}

// sendLocked sends the buffered items. While a request is in flight, later items are buffered for
// the next one, so a fast stream needs one entry for many items. The caller must hold mu.
func (w *streamWriter) sendLocked() {
	if w.closed || len(w.items) == 0 && w.ending == nil {
		return
	}
	ws := w.writers
	size := int64(w.bytes)
	r := &streams.WriteStream{Execution: ws.id, Index: w.index, First: w.next, Items: w.items, Ending: w.ending, AfterSIGTERM: ws.status.returnedAfterSIGTERM && w.ending != nil}
	w.next += int64(len(w.items))
	w.items, w.bytes, w.closed = nil, 0, w.ending != nil
	if w.closed && w.timer != nil {
		w.timer.Stop()
	}
	w.inflight++
	ws.outbox.sendRequestLocked(r, func(p core.Reply) {
		ws.backlog.Release(size)
		ws.mu.Lock()
		w.inflight--
		refused := p.Err != nil && !w.closed
		if p.Err != nil {
			w.handleRefusalLocked(p.Err)
		} else if w.inflight == 0 {
			w.sendLocked()
		}
		ws.mu.Unlock()
		if refused {
			w.sink.Close(w.index, query.StreamErrored)
		}
	})
}

// handleRefusalLocked ends a stream whose items the leader refused, so that its readers do not have
// to wait for the process to exit. The caller must hold mu.
func (w *streamWriter) handleRefusalLocked(refusal *core.Error) {
	w.writers.backlog.Release(int64(w.bytes))
	w.items, w.bytes, w.closed = nil, 0, true
	if refusal.Code != core.CodeFenced && refusal.Code != core.CodeCancelled {
		w.writers.outbox.sendRequestLocked(&streams.WriteStream{Execution: w.writers.id, Index: w.index, Ending: &state.StreamEnd{Reason: query.StreamErrored,
			Error: &state.Error{Type: protocol.TypeInternal, Message: "an item was refused: " + refusal.Message}}}, nil)
	}
}

// flushStreamsLocked sends the buffered items of all streams. The process's later requests are
// decided after them. The caller must hold mu.
func (ws *streamWriters) flushStreamsLocked() {
	for _, w := range ws.writes {
		w.sendLocked()
	}
}

// abandonStreamsLocked ends the streams that are still open when the process has exited. lostReason
// describes what happened to the execution's node, or is "". The caller must hold mu.
func (ws *streamWriters) abandonStreamsLocked(reason, lostReason string) {
	for _, w := range ws.writes {
		if w.ending == nil {
			w.ending = &state.StreamEnd{Reason: reason}
			if lostReason != "" {
				w.ending.Error = &state.Error{Type: protocol.TypeInternal, Message: lostReason}
			}
		}
		w.sendLocked()
	}
}

// returnedWaitNumber is the wait number of an execution that has returned and is still writing
// streams. Waits for stream reads use the numbers after it.
const returnedWaitNumber = math.MinInt64

// releaseSlotLocked releases the slot when the function has returned and all its streams are
// waiting for their readers. The caller must hold mu.
func (ws *streamWriters) releaseSlotLocked() {
	if !ws.waitingForReadersLocked() {
		ws.idle.setIdleLocked(returnedWaitNumber, false)
		return
	}
	if ws.idle.numbers[returnedWaitNumber] || ws.releasingSlot {
		return
	}
	ws.releasingSlot = true
	time.AfterFunc(releaseSlotAfter, func() {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		ws.releasingSlot = false
		if ws.waitingForReadersLocked() {
			ws.idle.setIdleLocked(returnedWaitNumber, true)
		}
	})
}

// readerTimeout is how long a stopping node waits for a stream's first or next reader.
const readerTimeout = 30 * time.Second

// unreadLocked reports whether the function has returned and its streams have no readers. The
// caller must hold mu.
func (ws *streamWriters) unreadLocked() bool {
	now := ws.cfg.Clock()
	return ws.waitingForReadersLocked() && !slices.ContainsFunc(ws.writes, func(w *streamWriter) bool {
		return !w.closed && (w.unreadSince == 0 || now-w.unreadSince < readerTimeout)
	})
}

// applyTimeoutLocked applies the timeout of an execution that has returned to the streams that it
// is still writing. The caller must hold mu.
func (ws *streamWriters) applyTimeoutLocked() {
	if ws.assign.TimeoutMS == 0 {
		return
	}
	remaining := ws.timeout() - (ws.cfg.Clock() - ws.acceptedAt)
	for _, w := range ws.writes {
		ws.cfg.AfterFunc(max(remaining, 0), func() { w.end(query.StreamTimeout) }) // no effect on streams that have ended by then
	}
}

func (ws *streamWriters) waitingForReadersLocked() bool {
	open := false
	for _, w := range ws.writes {
		if w.closed || w.ending != nil {
			continue
		}
		if open = true; w.credit.Buffer == nil || w.credit.Granted > w.next+int64(len(w.items)) {
			return false
		}
	}
	return open && ws.status.reported
}

// handleStreamDemand handles a frame with the item that a stream's slowest reader needs next.
func (a *Agent) handleStreamDemand(f *wire.StreamDemand) {
	id, _ := state.ParseStreamID(f.Stream)
	var writers []*streamWriter
	a.mu.Lock()
	for _, e := range a.executions {
		if w := e.writers.writerAt(id.Index); w != nil && w.id == f.Stream {
			writers = append(writers, w)
		}
	}
	a.mu.Unlock()
	for _, w := range writers {
		switch {
		case !f.NoReaders:
			w.grantCredit(f.Item)
		case w.credit.Buffer != nil: // unbounded streams do not depend on readers
			w.end(query.StreamCancelled)
		}
	}
}
