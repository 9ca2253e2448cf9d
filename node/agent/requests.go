package agent

import (
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

// These constants limit the in-flight requests on one connection; further requests queue in the
// agent. A task may make calls faster than they can be committed, and sending them all at once
// would overflow the next connection and every one after it.
const (
	maxInflightRequests = 4 * scheduler.MaxRequests
	maxInflightBytes    = 4 << 20
)

// pendingRequest is a request that the leader has not responded to yet.
type pendingRequest struct {
	id   uint64
	body []byte
	done func(core.Reply)
	// leasedAt is when the request was made, or when the leases of its blobs were last renewed.
	leasedAt  time.Duration
	request   core.Request // set only if the request refers to blobs
	renewing  bool         // the blobs' leases are being renewed
	isResult  bool         // the request reports a result
	persisted bool         // the request is on disk
	// session and original are those with which it was made, and is stored.
	session  string
	original []byte
	// lasting is the request if it outlives its session.
	lasting *executions.ReportResult
}

// requestWindow tracks the requests sent on the current connection.
type requestWindow struct {
	sent     uint64 // ID of the last request sent
	inflight int    // sent and awaiting a response
	bytes    int    // size of the in-flight requests
}

// sendRequestLocked queues a request for the leader. The request is resent on each new connection
// until it gets a response. done may be nil. The caller must hold mu.
func (a *Agent) sendRequestLocked(r core.Request, done func(core.Reply)) {
	body, err := scheduler.EncodeRequest(r)
	if err != nil {
		a.Log.Error("failed to encode a request, so it was dropped; this is a bug", "error", err)
		return
	}
	a.lastRequestID++
	q := &pendingRequest{id: a.lastRequestID, body: body, done: done, leasedAt: a.Clock()}
	q.session = a.session
	q.original = body
	for range state.BlobKeys(r) {
		q.request = r
		break
	}
	_, q.isResult = r.(*executions.ReportResult)
	a.requests[q.id] = q
	a.signalBusy()
	a.flushRequestsLocked()
}

// lastRequestLocked returns the ID of the latest request. The caller must hold mu.
func (a *Agent) lastRequestLocked() uint64 { return a.lastRequestID }

// pendingRequestLocked returns a request, or nil if it has its response. The caller must hold mu.
func (a *Agent) pendingRequestLocked(id uint64) *pendingRequest { return a.requests[id] }

// flushRequestsLocked sends, in order, the queued requests that fit in the window. The caller must
// hold mu.
func (a *Agent) flushRequestsLocked() {
	w := &a.window
	for a.conn != nil && w.sent < a.lastRequestID && w.inflight < maxInflightRequests && w.bytes < maxInflightBytes {
		if q := a.requests[w.sent+1]; q != nil && q.request != nil && a.Clock()-q.leasedAt > renewBlobsAfter {
			a.renewBlobsLocked(q)
			return // later requests must wait for it
		}
		w.sent++
		if q := a.requests[w.sent]; q != nil {
			w.inflight++
			w.bytes += len(q.body)
			a.conn.Send(&wire.Frame{Request: &wire.Request{ID: q.id, Body: q.body}})
		}
	}
}

// renewBlobsAfter is the request age at which the agent renews the leases of the request's blobs.
// The leases last two hours.
const renewBlobsAfter = 30 * time.Minute

// renewBlobsLocked renews the leases of a request's blobs, creates any missing replicas, and then
// resumes sending. The caller must hold mu.
func (a *Agent) renewBlobsLocked(q *pendingRequest) {
	if q.renewing {
		return
	}
	q.renewing = true
	a.wg.Go(func() {
		renewBlobLeases(a.Ctx, a.Values.Blobs, q.request, a.Log)
		a.mu.Lock()
		defer a.mu.Unlock()
		q.renewing, q.leasedAt = false, a.Clock()
		a.flushRequestsLocked()
	})
}

// persistAfter is how long a result may go unacknowledged before it is written to disk.
const persistAfter = time.Second

// persistResultsLocked writes undeliverable results to disk. The caller must hold mu.
func (a *Agent) persistResultsLocked(now time.Duration) {
	if a.Results == nil {
		return
	}
	for id, q := range a.requests {
		if q.isResult && !q.persisted && now-q.leasedAt > persistAfter {
			q.persisted = true
			a.Results.save(q.session, id, q.original)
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

// handleResponse handles the response to a request.
func (a *Agent) handleResponse(response *wire.Response) {
	a.mu.Lock()
	q := a.requests[response.ID]
	if q != nil {
		delete(a.requests, response.ID)
		if q.persisted {
			a.Results.drop(q.session, response.ID)
		}
		a.window.inflight--
		a.window.bytes -= len(q.body)
		a.releaseClaimsLocked()
		a.flushRequestsLocked()
	}
	a.mu.Unlock()
	if q != nil && q.done != nil {
		q.done(response.Reply)
	} else if err := response.Reply.Err; q != nil && err != nil && (err.Code == core.CodeTooLarge || err.Code == core.CodeInternal) {
		a.Log.Error("the leader refused a request", "reason", err.Message) // other refusals mean that the request is obsolete
	}
}
