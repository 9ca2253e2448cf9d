package agent

import (
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
)

// These limit the unanswered requests on one connection; further requests queue in the agent. A
// task may make calls faster than they can be committed, and sending them all at once would
// overflow the next connection and every one after it.
const (
	maxInflightRequests = 4 * scheduler.MaxRequests
	maxInflightBytes    = 4 << 20
)

// pendingRequest is a request that the leader has not answered yet.
type pendingRequest struct {
	id   uint64
	body []byte
	done func(scheduler.Reply)
	// at is when the request was made, or when the leases of its blobs were last renewed.
	at        time.Duration
	request   scheduler.Request // set only if the request refers to blobs
	holding   bool              // the blobs' leases are being renewed
	result    bool              // it reports a result
	persisted bool              // it is on disk
}

// requestWindow tracks the requests sent on the current connection.
type requestWindow struct {
	sent  uint64 // ID of the last request sent
	open  int    // sent and not answered
	bytes int    // size of the unanswered requests
}

// sendRequestLocked queues a request for the leader. The request is resent on each new connection
// until it is answered. done may be nil. The caller must hold mu.
func (a *Agent) sendRequestLocked(r scheduler.Request, done func(scheduler.Reply)) {
	body, err := scheduler.EncodeRequest(r)
	if err != nil {
		a.Log.Error("request lost, which is a bug", "error", err)
		return
	}
	a.lastRequestID++
	q := &pendingRequest{id: a.lastRequestID, body: body, done: done, at: a.Clock()}
	for range state.BlobKeys(r) {
		q.request = r
		break
	}
	_, q.result = r.(*scheduler.ReportResult)
	a.requests[q.id] = q
	a.signalBusy()
	a.flushRequestsLocked()
}

// flushRequestsLocked sends, in order, the queued requests that fit in the window. The caller must
// hold mu.
func (a *Agent) flushRequestsLocked() {
	w := &a.window
	for a.conn != nil && w.sent < a.lastRequestID && w.open < maxInflightRequests && w.bytes < maxInflightBytes {
		if q := a.requests[w.sent+1]; q != nil && q.request != nil && a.Clock()-q.at > holdAfter {
			a.holdLocked(q)
			return // later requests must wait for it
		}
		w.sent++
		if q := a.requests[w.sent]; q != nil {
			w.open++
			w.bytes += len(q.body)
			a.conn.Send(&wire.Frame{Request: &wire.Request{ID: q.id, Body: q.body}})
		}
	}
}

// holdAfter is the age at which the agent renews the leases of a request's blobs, which last two
// hours.
const holdAfter = 30 * time.Minute

// holdLocked renews the leases of a request's blobs, creates missing copies of them, and then
// resumes sending. The caller must hold mu.
func (a *Agent) holdLocked(q *pendingRequest) {
	if q.holding {
		return
	}
	q.holding = true
	a.wg.Go(func() {
		hold(a.Ctx, a.Values.Blobs, q.request, a.Log)
		a.mu.Lock()
		defer a.mu.Unlock()
		q.holding, q.at = false, a.Clock()
		a.flushRequestsLocked()
	})
}

// persistAfter is how long a result may go unanswered before it is written to disk.
const persistAfter = time.Second

// persistResultsLocked writes undeliverable results to disk. The caller must hold mu.
func (a *Agent) persistResultsLocked(now time.Duration) {
	if a.Results == nil {
		return
	}
	for id, q := range a.requests {
		if q.result && !q.persisted && now-q.at > persistAfter {
			q.persisted = true
			a.Results.save(a.session, id, q.body)
		}
	}
}

// resendRequestsLocked resends all pending requests on a new connection. The caller must hold mu.
func (a *Agent) resendRequestsLocked() {
	a.window = requestWindow{sent: a.lastRequestID}
	for id := range a.requests {
		a.window.sent = min(a.window.sent, id-1)
	}
	a.flushRequestsLocked()
}

// answered handles the answer to a request.
func (a *Agent) answered(n *wire.Answer) {
	a.mu.Lock()
	q := a.requests[n.ID]
	if q != nil {
		delete(a.requests, n.ID)
		if q.persisted {
			a.Results.drop(a.session, n.ID)
		}
		a.window.open--
		a.window.bytes -= len(q.body)
		a.flushRequestsLocked()
	}
	a.mu.Unlock()
	if q != nil && q.done != nil {
		q.done(n.Reply)
	}
}
