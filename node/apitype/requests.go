package apitype

// Idempotent is embedded in requests that must not be executed twice.
type Idempotent struct {
	RequestID string `json:"requestId,omitempty" check:"ulid"` // a ULID. A change that is sent again with the same one within ten minutes is made once
}

// ReadQuery is the query of all reads.
type ReadQuery struct {
	Consistency string `json:"consistency,omitempty"` // stale: answer from this node's own copy, also without a majority. The header Coflux-Stale-For says how old it may be, in ms
}

// OKResponse is the reply of some routes that have nothing else to return.
type OKResponse struct {
	OK bool `json:"ok"`
}

// IDResponse is the reply of POST /api/create_workspace.
type IDResponse struct {
	ID string `json:"id"`
}
