package apitype

import "encoding/json"

// WorkerDiedRequest is the body of POST /api/worker_died.
type WorkerDiedRequest struct {
	SessionID string `json:"sessionId" check:"text,200"`
}

// HoldBlobsRequest is the body of POST /api/hold_blobs.
type HoldBlobsRequest struct {
	Keys  []string `json:"keys"`            // at most 10,000
	Claim string   `json:"claim,omitempty"` // as for PUT /blobs/{key}
}

// PutBlobQuery is the query of PUT /blobs/{key}.
type PutBlobQuery struct {
	// Claim is a random name of 16 to 64 letters and digits, with which /api/release_blobs can end
	// the protection from garbage collection early.
	Claim string `json:"claim,omitempty"`
}

// ReleaseBlobsRequest is the body of POST /api/release_blobs.
type ReleaseBlobsRequest struct {
	Claims []string `json:"claims"` // at most 10,000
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

// WorkerCodeRequest is the body of POST /api/worker_code.
type WorkerCodeRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Digest      string `json:"digest,omitempty"`  // of the previous response: while it is current, the response waits up to 30 seconds for a change
	Include     string `json:"include,omitempty"` // the ID of stored code to list even if it is not needed
	Worker      string `json:"worker,omitempty"`  // the ID of a worker that installs only the code that it has work for
}

// WorkerCode is the deployed code that the workers of a workspace must serve.
type WorkerCode struct {
	Digest   string                   `json:"digest"`   // also changes with the workspace's variables and secrets
	Versions map[string]WorkerVersion `json:"versions"` // by code ID
	// Demand lists the other versions that have queued or running executions, by code ID.
	Demand         map[string]WorkerDemand `json:"demand,omitempty"`
	VersionsDigest string                  `json:"versionsDigest,omitempty"` // like digest, but independent of the demand
	// Selection is absent if the worker must install all the code.
	Selection *WorkerSelection `json:"selection,omitempty"`
}

// WorkerSelection is the code that one worker must install.
type WorkerSelection struct {
	Connected bool     `json:"connected"` // false until the worker has declared itself, and so has no work
	Code      []string `json:"code"`      // the sorted IDs of the code that it has, or has work for
}

// WorkerDemand describes the queued and running executions of an old version.
type WorkerDemand struct {
	Targets []string `json:"targets,omitempty"` // sorted, as MODULE/NAME
	Queued  bool     `json:"queued,omitempty"`  // one of them waits for a node or worker
	Urgent  bool     `json:"urgent,omitempty"`  // it has a deadline to start
}

// WorkerVersion is what a worker needs to import a deployed version.
type WorkerVersion struct {
	Deployment  string            `json:"deployment"`
	Bundle      string            `json:"bundle"` // a blob key
	Imports     []string          `json:"imports"`
	Environment string            `json:"environment,omitempty"` // JSON; it is a string because the code ID depends on its exact bytes
	Variables   map[string]string `json:"variables,omitempty"`   // the environment variables of the import
}
