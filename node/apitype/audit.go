package apitype

// AuditEntry is one request that a client has made of a node.
type AuditEntry struct {
	Time    int64             `json:"time"`            // milliseconds since 1970
	Node    string            `json:"node"`            // name of the node that the client spoke to
	Who     string            `json:"who"`             // name of the token, or for example "anonymous"
	Token   string            `json:"token,omitempty"` // its id
	Role    string            `json:"role,omitempty"`
	From    string            `json:"from"`            // address of the client
	Request string            `json:"request"`         // method and route
	Outcome string            `json:"outcome"`         // "allowed", or the code of the error
	About   map[string]string `json:"about,omitempty"` // for example runId, workspaceId, module, requestId
}

// Audit is a page of the audit log, oldest first.
type Audit struct {
	Entries []AuditEntry `json:"entries"` // the oldest first
	Missing []string     `json:"missing"` // names of nodes that did not answer
}

// AuditQuery is the query of GET /api/audit.
type AuditQuery struct {
	Since int64  `json:"since,omitempty" range:"0,9007199254740992"`     // only what is not older, in milliseconds since 1970
	Who   string `json:"who,omitempty"`                                  // only what the token of this name or id was used for
	Limit int64  `json:"limit,omitempty" range:"1,10000" default:"1000"` // only the newest: 1000 if not given, at most 10000
}
