package agent

import (
	"context"
	"maps"
	"math"
	"time"

	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// streamReaders delivers the items of the streams that an execution reads.
type streamReaders struct {
	*assignment
	effects *effects
	values  *executionValues
	idle    *idleWaits
	agent   demandTracker

	// reads holds the subscriptions by ID. mu guards it.
	reads map[int64]*subscription
}

// subscription is a stream that an execution reads.
type subscription struct {
	readers *streamReaders
	sink    protocol.Streams
	request protocol.ReadRequest
	stride  stride
	cancel  context.CancelFunc

	// next is the first item of the stride that the execution has not finished processing. It is
	// guarded by readers.mu, and acked signals that it has changed.
	next  int64
	acked chan struct{}
}

// stride is the subset of a stream's items that a subscription reads.
type stride protocol.Stride

// firstFrom returns the first item of the stride at or after item, and false if there is none.
func (p stride) firstFrom(item int64) (int64, bool) {
	item = max(item, p.Start)
	if offset := (item - p.Start) % p.Step; offset > 0 {
		if p.Step-offset > math.MaxInt64-item {
			return item, false // no stream is that long
		}
		item += p.Step - offset
	}
	return item, p.Stop == nil || item < *p.Stop
}

// maxSpan is the maximum number of items requested at once.
const maxSpan = 1 << 20

// span returns how many stream items cover the given number of items of the stride.
func (p stride) span(items int64) int {
	if items > maxSpan/p.Step {
		return maxSpan
	}
	return int(items * p.Step)
}

// ReadStream sends the items of a stream to the process as they are committed.
func (rs *streamReaders) ReadStream(req protocol.ReadRequest, sink protocol.Streams) {
	rs.effects.do(func() {
		ctx, cancel := context.WithCancel(rs.ctx)
		r := &subscription{readers: rs, sink: sink, request: req, stride: stride(req.Stride), cancel: cancel,
			acked: make(chan struct{}, 1)}
		rs.mu.Lock()
		_, exists := rs.reads[req.Subscription]
		if !exists {
			rs.reads[req.Subscription] = r
			r.ackLocked(-1)
		}
		rs.mu.Unlock()
		if exists {
			cancel()
			sink.Closed(req.Subscription, "already_subscribed", nil)
			return
		}
		go r.follow(ctx)
	})
}

// AckStream is called when the function has finished processing an item and all earlier items.
func (rs *streamReaders) AckStream(subscription, item int64) {
	rs.effects.do(func() {
		rs.mu.Lock()
		defer rs.mu.Unlock()
		if r := rs.reads[subscription]; r != nil {
			r.ackLocked(item)
		}
	})
}

// UnsubscribeStream ends the subscription.
func (rs *streamReaders) UnsubscribeStream(subscription int64) {
	rs.effects.do(func() {
		rs.mu.Lock()
		defer rs.mu.Unlock()
		if r := rs.reads[subscription]; r != nil {
			r.unsubscribeLocked()
		}
	})
}

// ackLocked records the last item that the function has finished processing. The caller must hold
// mu.
func (r *subscription) ackLocked(item int64) {
	r.next, _ = r.stride.firstFrom(item + 1)
	r.readers.updateDemandLocked(r.request.Stream)
	select {
	case r.acked <- struct{}{}:
	default:
	}
}

// unsubscribeLocked ends the subscription. The caller must hold mu.
func (r *subscription) unsubscribeLocked() {
	r.cancel()
	delete(r.readers.reads, r.request.Subscription)
	r.readers.updateDemandLocked(r.request.Stream)
}

// updateDemandLocked records the item of a stream that the execution needs next: the furthest that
// any of its loops needs. Another loop may be waiting for that item, as in zip(s, s.slice(1)), so
// the writer must not wait for the slowest loop. The caller must hold mu.
func (rs *streamReaders) updateDemandLocked(stream string) {
	furthest := int64(-1)
	for _, r := range rs.reads {
		if next, more := r.stride.firstFrom(r.next); more && r.request.Stream == stream {
			furthest = max(furthest, next)
		}
	}
	rs.agent.setDemandLocked(stream, rs, furthest)
}

// setDemandLocked records the item of a stream that a reader needs next, or -1 if it needs none. The
// caller must hold a.mu.
func (a *Agent) setDemandLocked(stream string, reader *streamReaders, item int64) {
	a.demand.Set(stream, reader, item)
	a.sendDemandLocked(stream)
}

// follow sends items to the process until the stream or the stride ends.
func (r *subscription) follow(ctx context.Context) {
	defer r.cancel()
	next, more := r.stride.firstFrom(0)
	for more {
		capacity := r.awaitCapacity(ctx, next)
		endWait := r.yieldSlot(next)
		fetched, closure, err := r.readers.cfg.Streams.Next(ctx, r.readers.assign.Workspace, r.request.Stream, next, r.stride.span(capacity))
		endWait()
		if err != nil {
			return // the function has stopped reading
		}
		if closure != nil {
			r.sink.Closed(r.request.Subscription, closure.Reason, values.ErrorToPython(closure.Error))
			return
		}
		var items []protocol.StreamItem
		for first := next; more && next < first+int64(len(fetched)); next, more = r.stride.firstFrom(next + 1) {
			value, err := r.readers.values.scope.LoadValue(ctx, &fetched[next-first])
			if err != nil {
				r.sink.Closed(r.request.Subscription, query.StreamErrored, &protocol.Error{Type: protocol.TypeInternal, Message: err.Error()})
				return
			}
			items = append(items, protocol.StreamItem{Number: next, Value: value})
		}
		if err := r.sink.Items(r.request.Subscription, items); err != nil {
			r.sink.Closed(r.request.Subscription, query.StreamErrored, &protocol.Error{Type: protocol.TypeInternal, Message: err.Error()})
			return
		}
	}
	r.sink.Closed(r.request.Subscription, query.StreamComplete, nil)
}

// awaitCapacity waits until the process can accept more items, and returns how many.
func (r *subscription) awaitCapacity(ctx context.Context, next int64) int64 {
	for {
		r.readers.mu.Lock()
		capacity := r.request.Prefetch - (next-r.next)/r.stride.Step
		r.readers.mu.Unlock()
		if capacity > 0 {
			return capacity
		}
		select {
		case <-r.acked:
		case <-ctx.Done():
			return 1 // no item will be delivered
		}
	}
}

// releaseSlotAfter is how long an execution waits for a stream before it releases its slot.
// Otherwise a writer that waits for its reader could hold the only slot that the reader needs. The
// delay keeps a pair that exchanges single items from releasing slots a thousand times a second.
const releaseSlotAfter = 100 * time.Millisecond

// yieldSlot lets other executions use the execution's slot while it waits for an item, until done
// is called.
func (r *subscription) yieldSlot(next int64) (done func()) {
	number := returnedWaitNumber + 1 + r.request.Subscription // other waits have positive numbers
	ended := false
	r.readers.mu.Lock()
	defer r.readers.mu.Unlock()
	var timer *time.Timer
	timer = time.AfterFunc(releaseSlotAfter, func() {
		r.readers.mu.Lock()
		defer r.readers.mu.Unlock()
		switch {
		case ended:
		case r.next >= next: // the function has processed all the items it received
			r.readers.idle.setIdleLocked(number, true)
		default:
			timer.Reset(releaseSlotAfter)
		}
	})
	return func() {
		r.readers.mu.Lock()
		defer r.readers.mu.Unlock()
		ended = true
		timer.Stop()
		r.readers.idle.setIdleLocked(number, false)
	}
}

// sendDemandLocked sends the leader the item that a stream's slowest reader needs, if it has
// changed. Without a leader, resendDemandLocked sends it later. The caller must hold a.mu.
func (a *Agent) sendDemandLocked(stream string) {
	if a.conn == nil {
		return
	}
	item := a.demand.Lowest(stream)
	if sent, ok := a.sentDemand[stream]; ok && sent == item || !ok && item < 0 {
		return
	}
	if a.sentDemand[stream] = item; item < 0 {
		delete(a.sentDemand, stream)
	}
	a.sendLocked(&wire.Frame{StreamDemand: &wire.StreamDemand{Stream: stream, Item: item}})
}

// resendDemandLocked sends the leader the stream demand that has changed since hello was built. The
// caller must hold a.mu.
func (a *Agent) resendDemandLocked() {
	for _, streams := range []map[string]int64{maps.Clone(a.sentDemand), a.demand.All()} {
		for stream := range streams {
			a.sendDemandLocked(stream)
		}
	}
}

// endReadsLocked ends all subscriptions of an execution. The caller must hold mu.
func (rs *streamReaders) endReadsLocked() {
	for _, r := range rs.reads {
		r.unsubscribeLocked()
	}
}

// MinItemWait is the minimum time that an execution waits for an item before it is suspended.
// Waiting for an item in flight costs less than a suspension, and a worker with high latency to its
// node would be suspended repeatedly if it did not wait for a response.
const MinItemWait = time.Second

// selectItem waits until a stream has the requested item or has ended.
func (rs *streamReaders) selectItem(req protocol.SelectRequest, reply func(*protocol.Outcome, error)) {
	h, limit := req.Handles[0], MinItemWait
	if req.Timeout != nil {
		limit = max(limit, req.Timeout.Duration())
	}
	rs.mu.Lock()
	pastEnd := false // set if a subscription's stride ends before the item
	for _, r := range rs.reads {
		_, more := r.stride.firstFrom(h.Item)
		pastEnd = pastEnd || r.request.Stream == h.ID && !more
	}
	rs.mu.Unlock()
	ready := &protocol.Outcome{Status: protocol.StatusOK}
	if pastEnd {
		reply(ready, nil)
		return
	}
	go func() {
		ctx, stop := context.WithTimeout(rs.ctx, limit)
		defer stop()
		if _, _, err := rs.cfg.Streams.Next(ctx, rs.assign.Workspace, h.ID, h.Item, 1); err != nil {
			ready = nil
		}
		reply(ready, nil)
	}()
}
