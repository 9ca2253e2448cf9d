package apitype

// AuditEntry is one client request to a node.
type AuditEntry struct {
	Time    int64             `json:"time"`            // milliseconds since 1970
	Node    string            `json:"node"`            // name of the node that the client called
	Who     string            `json:"who"`             // name of the token, or for example "anonymous"
	Token   string            `json:"token,omitempty"` // id of the token
	Role    string            `json:"role,omitempty"`
	From    string            `json:"from"`            // address of the client
	Request string            `json:"request"`         // method and route
	Outcome string            `json:"outcome"`         // "allowed", the error code, or "unknown" for a submission whose run was not found after a crash
	About   map[string]string `json:"about,omitempty"` // for example runId, workspaceId, module, requestId
}

// Audit is a page of the audit log, oldest first.
type Audit struct {
	Entries []AuditEntry `json:"entries"` // oldest first
	Missing []string     `json:"missing"` // names of nodes that did not respond
	// Total is the number of matching entries, if they reach the limit and every node can count them.
	Total int `json:"total,omitempty"`
}

// AuditQuery is the query of GET /api/audit.
type AuditQuery struct {
	Since int64  `json:"since,omitempty" range:"0,9007199254740992"`     // only entries from this time on, in milliseconds since 1970
	Who   string `json:"who,omitempty"`                                  // only entries for the token with this name or id
	Limit int64  `json:"limit,omitempty" range:"1,10000" default:"1000"` // maximum number of entries, keeping the newest; default 1000, at most 10000

	NoRuns int64 `json:"noRuns,omitempty" range:"0,1"` // 1 omits submissions, events, cancellations, reruns and moves
}
