package apitype

// OnceKeysQuery is the query of GET /api/once_keys.
type OnceKeysQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Prefix      string `json:"prefix,omitempty"`                             // only keys that begin with it
	Status      string `json:"status,omitempty"`                             // only keys with this status
	After       string `json:"after,omitempty"`                              // only later keys: the cursor of the previous page
	Limit       int64  `json:"limit,omitempty" range:"1,1000" default:"100"` // number of keys, 1 to 1000; default 100
	ReadQuery
}

// OnceKeys is the response of GET /api/once_keys.
type OnceKeys struct {
	Keys []OnceKey `json:"keys"`           // in bytewise order
	Next string    `json:"next,omitempty"` // the cursor of the next page, if there is one
}

// OnceKeyQuery is the query of GET /api/once_key.
type OnceKeyQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Key         string `json:"key"`
	ReadQuery
}

// OnceKey is the record of an effect that must not repeat.
type OnceKey struct {
	Key string `json:"key"`
	// Status is running, succeeded, failed, unknown, or erased if its run was deleted.
	Status    string `json:"status"`
	Target    string `json:"target,omitempty"`    // the task or workflow that has last claimed the key
	StepID    string `json:"stepId,omitempty"`    // its step
	ChangedAt int64  `json:"changedAt"`           // when the status last changed, ms
	ExpiresAt int64  `json:"expiresAt,omitempty"` // ms; absent while the call is running
	Result    string `json:"result,omitempty"`    // a preview, unless the result is only stored in its run
}

// ForgetOnceRequest is the body of POST /api/forget_once.
type ForgetOnceRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Key         string `json:"key"`
	Idempotent
}
