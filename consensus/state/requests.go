package state

import "iter"

// RequestKind distinguishes the kinds of rows in the requests table.
type RequestKind string

const (
	// RequestULID is the ID of an external request.
	RequestULID RequestKind = "u"
	// RequestIdempotency is a run key. See core.SubmitRun.KeyRecord.
	RequestIdempotency RequestKind = "k"
	// RequestDelivery is a webhook's ID followed by the ID that the sender assigned to a delivery.
	RequestDelivery RequestKind = "d"
	// RequestUpload is an owner (core.Principal.Owner) and the asset that it has uploaded to a
	// workspace.
	RequestUpload RequestKind = "f"
	// RequestEmailCount is keyed by a creator (core.Principal.Creator). Its Result field holds
	// the number of emails that the creator has requested at the desk in the current hour.
	RequestEmailCount RequestKind = "m"
	// RequestEvent is the key of an event, a newline and the idempotency key of its sender.
	RequestEvent RequestKind = "e"
	// RequestRevocation is the ID of a revoked Celery task.
	RequestRevocation RequestKind = "r"
	// RequestFailureGroup is the ID of a group of failures. Its Result field holds query.GroupVersions.
	RequestFailureGroup RequestKind = "g"
	// RequestStoppedRuns is a key of once=. Its Result field lists runs that depend on its outcome.
	RequestStoppedRuns RequestKind = "o"
)

// Request records an external request until it expires, so that a retry gets the same response
// without being executed again.
type Request struct {
	rowCommon
	Kind      RequestKind `codec:"k"`
	Workspace string      `codec:"w,omitempty"`
	ID        string      `codec:"i"`
	// Result is the ID that the first response returned, such as the run ID for a submission.
	Result string `codec:"a"`
	// ExpiresAt is the log time in milliseconds.
	ExpiresAt int64 `codec:"x"`
	// Caller is the only execution that can repeat the request, or "". The row is extended if that
	// execution is still running at ExpiresAt.
	Caller string `codec:"c,omitempty"`
	// Workflow is the "module/target" to which a run key belongs. It is "" if a version before 0.7.0
	// has stored the key.
	Workflow string `codec:"~f,omitempty"`
}

func (*Request) table() Table { return TableRequests }

func (r *Request) intern(internString func(*string)) {
	internString((*string)(&r.Kind))
	internString(&r.Workspace)
	internString(&r.Workflow)
}
func (r *Request) key() string { return join(string(r.Kind), r.Workspace, r.ID) }

// Request returns a recorded request, or nil if there is none.
func (v *View) Request(kind RequestKind, workspace, id string) *Request {
	return getRow[*Request](v, TableRequests, "id", join(string(kind), workspace, id))
}

// Requests walks the rows of one kind in a workspace.
func (v *View) Requests(kind RequestKind, workspace string) iter.Seq[*Request] {
	return walk[*Request](v, TableRequests, "id", join(string(kind), workspace), "")
}

// RequestsByExpiry walks the recorded requests, earliest expiry first.
func (v *View) RequestsByExpiry() iter.Seq[*Request] {
	return walk[*Request](v, TableRequests, "expiry", "", "")
}
