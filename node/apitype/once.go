package apitype

// OnceKeysQuery is the query of GET /api/once_keys.
type OnceKeysQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Prefix      string `json:"prefix,omitempty"`                             // only keys that begin with it
	Status      string `json:"status,omitempty"`                             // only keys with this status, or held: those for which calls wait after a restore
	RunID       string `json:"runId,omitempty"`                              // only keys whose last call is a step of this run
	After       string `json:"after,omitempty"`                              // only later keys: the cursor of the previous page
	Limit       int64  `json:"limit,omitempty" range:"1,1000" default:"100"` // number of keys, 1 to 1000; default 100
	ReadQuery
}

// OnceKeys is the response of GET /api/once_keys.
type OnceKeys struct {
	Keys  []OnceKey `json:"keys"`            // in bytewise order
	Next  string    `json:"next,omitempty"`  // the cursor of the next page, if there is one
	Total int       `json:"total,omitempty"` // the number of keys on all pages; only on the first of several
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
	// Status is running, succeeded, failed, unknown, refused, undone, forgotten, closed, or erased if
	// its run was deleted.
	Status    string `json:"status"`
	Target    string `json:"target,omitempty"`    // the task or workflow that has last claimed the key
	StepID    string `json:"stepId,omitempty"`    // its step
	ChangedAt int64  `json:"changedAt"`           // when the status last changed, ms
	ExpiresAt int64  `json:"expiresAt,omitempty"` // ms; absent while the call is running
	Result    string `json:"result,omitempty"`    // a preview, unless the result is only stored in its run
	// Generation counts from 1. If the status is refused, undone or forgotten, it is that of the next call.
	Generation int `json:"generation,omitempty"`
	// IdempotencyKey is that of this generation.
	IdempotencyKey string `json:"idempotencyKey,omitempty"`
	// WindowEndsAt is when a failed key becomes unknown because of once_window=, ms.
	WindowEndsAt int64 `json:"windowEndsAt,omitempty"`
}

// ForgetOnceRequest is the body of POST /api/forget_once.
type ForgetOnceRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Key         string `json:"key"`
	Generation  int    `json:"generation,omitempty"` // only for undo_once: refuse unless this is the last generation that may have had an effect
	Idempotent
}

// UndoneOnceKey is the response of POST /api/undo_once, whose body is a ForgetOnceRequest.
type UndoneOnceKey struct {
	Key        string `json:"key"`
	Generation int    `json:"generation"` // that of the next call
	Warning    string `json:"warning,omitempty"`
}

// RecordOnceRequest is the body of POST /api/record_once.
type RecordOnceRequest struct {
	WorkspaceID string            `json:"workspaceId" check:"text"`
	Keys        []RecordedOnceKey `json:"keys"`             // at most 50
	Closed      bool              `json:"closed,omitempty"` // close the keys, instead of setting them as succeeded
	Idempotent
}

// RecordedOnceKey is a key that a user sets.
type RecordedOnceKey struct {
	Key   string `json:"key"`
	Value string `json:"value,omitempty"` // the result of its calls, as JSON; by default, null
}

// RecordedOnceKeys is the response of POST /api/record_once.
type RecordedOnceKeys struct {
	// Skipped has the status of each key that was left unchanged: running, or succeeded with another result.
	Skipped map[string]string `json:"skipped"`
}

// RecordOnceBatch is the number of keys that fit in one RecordOnceRequest.
const RecordOnceBatch = 50

// OnceSummaryQuery is the query of GET /api/once_summary.
type OnceSummaryQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Prefix      string `json:"prefix,omitempty"` // only keys that begin with it
	// OlderThanMS selects only the keys whose status has not changed for this long.
	OlderThanMS int64 `json:"olderThanMs,omitempty" range:"0,100000000000000"`
	ReadQuery
}

// OnceSummary is the response of GET /api/once_summary.
type OnceSummary struct {
	Count   int       `json:"count"`   // the selected keys that /api/forget_once_keys would forget
	Sample  []OnceKey `json:"sample"`  // the first ten of them
	Running int       `json:"running"` // the selected keys that it would skip because their calls are running
	Unknown int       `json:"unknown"` // those that it would skip because their outcomes are unknown
	Before  int64     `json:"before"`  // the time to pass to it, ms
	// LifetimeMS is how long the workspace keeps a key after its call has ended.
	LifetimeMS int64 `json:"lifetimeMs"`
	// Templates are the once= options of the code that the workspace's nodes and workers serve.
	Templates []string `json:"templates,omitempty"`
}

// ForgetOnceKeysRequest is the body of POST /api/forget_once_keys.
type ForgetOnceKeysRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Prefix      string `json:"prefix,omitempty" filter:"true"` // only keys that begin with it
	Before      int64  `json:"before"`                         // only keys whose calls have ended earlier, ms
	After       string `json:"after,omitempty"`                // only later keys: the cursor of the previous response
}

// ForgottenOnceKeys is the response of POST /api/forget_once_keys.
type ForgottenOnceKeys struct {
	Count int    `json:"count"`
	Next  string `json:"next,omitempty"` // if present, repeat the request with this cursor
}

// SetOnceLifetimeRequest is the body of POST /api/set_once_lifetime.
type SetOnceLifetimeRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	LifetimeMS  int64  `json:"lifetimeMs"` // from 1 to 36,500 days; it also applies to the existing keys
}
