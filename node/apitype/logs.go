package apitype

// LogEntry is one line that an execution logged or printed. The order of the fields is the order in
// which the CLI prints them.
type LogEntry struct {
	ExecutionID string           `json:"executionId"`
	WorkspaceID string           `json:"workspaceId"`
	Timestamp   int64            `json:"timestamp"`
	Level       int              `json:"level"`
	Template    *string          `json:"template"`
	Values      map[string]Value `json:"values"`
}

// LogPage is a page of entries; Cursor, when set, asks for what comes behind it.
type LogPage struct {
	Logs   []LogEntry `json:"logs"`
	Cursor *string    `json:"cursor"`

	Earlier string `json:"earlier,omitempty"` // asks for what comes before it, if LogQuery.Last was given and there is something
	Later   string `json:"later,omitempty"`   // is Cursor where that is not set
	More    bool   `json:"more,omitempty"`    // there are lines that were not looked at
	Reached int64  `json:"reached,omitempty"` // up to which time a search has come, ms
	Silent  int    `json:"silent,omitempty"`  // how many nodes have not answered
}
