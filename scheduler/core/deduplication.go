package core

import "github.com/coflux-mesh/coflux/consensus/state"

// expireRequest deletes a deduplication record. If its caller could still repeat the request, as
// after a long partition, it becomes an ordinary idempotency key instead.
func (d *Decision) expireRequest(r *state.Request) {
	if id, ok := state.ParseExecutionID(r.Caller); ok {
		if e := d.Execution(id); e != nil && (e.Result == nil || d.Streaming(e)) {
			extended := *r
			extended.Caller, extended.ExpiresAt = "", d.Now+IdempotencyWindow
			d.Put(&extended)
			return
		}
	}
	d.Delete(r)
}

// ExpireRequests deletes some of the expired deduplication records.
func (d *Decision) ExpireRequests() {
	const maxPerBatch = 50
	n := 0
	for r := range d.RequestsByExpiry() {
		if r.ExpiresAt > d.Now || n == maxPerBatch {
			break
		}
		d.expireRequest(r)
		n++
	}
}

// PreviousResponse returns the stored response to a request whose ID is optional, or "" if the
// request is new.
func (d *Decision) PreviousResponse(requestID string) (resp string, err error) {
	if requestID == "" {
		return "", nil
	}
	return d.RecordedResponse(requestID)
}

// StoreResponse stores the response to a request whose ID is optional.
func (d *Decision) StoreResponse(requestID, resp string) {
	if requestID != "" {
		d.RecordResponse(requestID, resp)
	}
}
