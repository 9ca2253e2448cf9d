package apitype

import "encoding/json"

// WorkerDiedRequest is the body of POST /api/worker_died.
type WorkerDiedRequest struct {
	SessionID string `json:"sessionId" check:"text,200"`
}

// HoldBlobsRequest is the body of POST /api/hold_blobs.
type HoldBlobsRequest struct {
	Keys []string `json:"keys"` // at most 10,000
}

// PostLogsRequest is the body of POST /logs.
type PostLogsRequest struct {
	Messages []json.RawMessage `json:"messages" check:"deferred"`
	Batch    string            `json:"batch,omitempty"` // a batch that is resent with the same id is stored only once
}

// PostMetricsRequest is the body of POST /metrics.
type PostMetricsRequest struct {
	Entries []json.RawMessage `json:"entries" check:"deferred"`
	Batch   string            `json:"batch,omitempty"` // a batch that is resent with the same id is stored only once
}
