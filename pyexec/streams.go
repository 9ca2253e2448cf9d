package pyexec

import (
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// streamWriter implements Streams by writing protocol lines to a process.
type streamWriter struct{ execution *execution }

func (s streamWriter) Demand(index int, items int64) {
	s.send("stream_demand", map[string]any{"index": index, "n": items})
}

func (s streamWriter) Close(index int, reason string) {
	s.send("stream_force_close", map[string]any{"index": index, "reason": reason})
	s.execution.streams.markClosed(s.execution, index)
}

func (s streamWriter) Items(subscription int64, items []protocol.StreamItem) error {
	for i := range items {
		var err error
		if items[i].Value, err = s.execution.exec.deliverValue(items[i].Value); err != nil {
			return err
		}
	}
	s.send("stream_items", map[string]any{"subscription_id": subscription, "items": items})
	return nil
}

func (s streamWriter) Closed(subscription int64, reason string, e *protocol.Error) {
	var wire any
	if e != nil {
		wire = struct {
			errorWire
			Frames []protocol.Frame `json:"frames"`
		}{errorWire{Type: e.Type, Message: e.Message, Traceback: protocol.FormatTraceback(e.Frames), Pickled: e.Pickled, Location: e.Location}, e.Frames}
	}
	s.send("stream_closed", map[string]any{"subscription_id": subscription, "reason": reason, "error": wire})
}

func (s streamWriter) send(method string, params map[string]any) {
	line, err := json.Marshal(map[string]any{"method": method, "params": params})
	if err != nil {
		s.execution.pool.log.Error("dropped a stream message; this is a bug", "method", method, "error", err)
		return
	}
	s.execution.exec.replies.send(append(line, '\n'))
}

// openStreams tracks the streams that a process writes. The process keeps running after its result
// until all are closed.
type openStreams struct {
	mu       sync.Mutex // guards the fields below
	open     map[int]bool
	draining bool          // the result was delivered; the process may exit after the last stream
	linger   time.Duration // how long threads and exit handlers may run after that
}

func (o *openStreams) markOpen(index int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.open == nil {
		o.open = map[int]bool{}
	}
	o.open[index] = true
}

// anyOpen reports whether any stream is open.
func (o *openStreams) anyOpen() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.open) > 0
}

// outlivesResult reports whether the process keeps running after its result because it has streams
// to write.
func (o *openStreams) outlivesResult(r protocol.Result, linger time.Duration) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.draining = r.Error == nil && len(o.open) > 0
	o.linger = linger
	return o.draining
}

func (o *openStreams) markClosed(x *execution, index int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.open, index)
	if o.draining && len(o.open) == 0 {
		o.draining = false
		x.exec.allowExit(x, o.linger)
	}
}

func onStreamOpen(x *execution, id int64, params json.RawMessage) error {
	var req protocol.StreamRequest
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	if req.Buffer != nil && *req.Buffer < 0 || req.Timeout < 0 {
		return &protocol.RequestError{Code: "stream_error", Message: "a stream's buffer and timeout must not be negative"}
	}
	slot := x.exec.replies.unordered(id, "stream_error")
	x.call(func(h protocol.Caller) {
		h.OpenStream(req, streamWriter{x}, func(r protocol.StreamReply, err error) {
			if err == nil {
				x.streams.markOpen(r.Index)
			}
			slot.reply(r, err)
		})
	})
	return nil
}

func onStreamItem(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Index    int            `json:"index"`
		Sequence int64          `json:"sequence"`
		Value    protocol.Value `json:"value"`
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	x.call(func(h protocol.Caller) {
		item := protocol.StreamItem{Number: p.Sequence, Value: p.Value}
		h.StreamItem(p.Index, item, func() { x.exec.removeValueFiles(p.Value) })
	})
	return nil
}

func onStreamClose(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Index int                 `json:"index"`
		Error *protocol.Exception `json:"error"`
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	x.call(func(h protocol.Caller) { h.CloseStream(p.Index, p.Error.ToError()) })
	x.streams.markClosed(x, p.Index)
	return nil
}

func onStreamRead(x *execution, _ int64, params json.RawMessage) error {
	req := protocol.ReadRequest{Prefetch: 16, Stride: protocol.Stride{Step: 1}}
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	if req.Prefetch < 1 || req.Stride.Start < 0 || req.Stride.Step < 1 {
		return fmt.Errorf("a stream slice must have a start of at least 0 and a step of at least 1, not %+v", req.Stride)
	}
	x.call(func(h protocol.Caller) { h.ReadStream(req, streamWriter{x}) })
	return nil
}

func onStreamAck(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Subscription int64 `json:"subscription_id"`
		Sequence     int64 `json:"sequence"`
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	x.call(func(h protocol.Caller) { h.AckStream(p.Subscription, p.Sequence) })
	return nil
}

func onStreamUnsubscribe(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Subscription int64 `json:"subscription_id"`
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	x.call(func(h protocol.Caller) { h.UnsubscribeStream(p.Subscription) })
	return nil
}
