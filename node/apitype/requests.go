package apitype

// Idempotent is embedded in requests that must not be executed twice.
type Idempotent struct {
	RequestID string `json:"requestId,omitempty" check:"ulid"` // a ULID. A change that is retried with the same id within ten minutes is applied only once
}

// ReadQuery is the query of all reads.
type ReadQuery struct {
	Consistency string `json:"consistency,omitempty"` // stale: read from this node's local replica, even without a quorum. The Coflux-Stale-For header reports how old the data may be, in ms
}

// OKResponse is the response of routes that have no other data to return.
type OKResponse struct {
	OK bool `json:"ok"`
}

// IDResponse is the response of POST /api/create_workspace.
type IDResponse struct {
	ID string `json:"id"`
}
