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

// LogPage is a page of log entries. Cursor, if set, requests the next page.
type LogPage struct {
	Logs   []LogEntry `json:"logs"`
	Cursor *string    `json:"cursor"`

	Earlier string `json:"earlier,omitempty"` // asks for what comes before it, if LogQuery.Last was given and there is something
	Later   string `json:"later,omitempty"`   // is Cursor where that is not set
	More    bool   `json:"more,omitempty"`    // there are lines that were not looked at
	Reached int64  `json:"reached,omitempty"` // up to which time a search has come, ms
	Silent  int    `json:"silent,omitempty"`  // how many nodes have not answered
}

// LogsQuery is the query of GET /logs.
type LogsQuery struct {
	Run string `json:"run"`
	EntryFilter
	LineFilter
	Last     int    `json:"last,omitempty"`     // the newest so many lines, at most 1000, instead of the first ones; they are in the order of time
	Before   string `json:"before,omitempty"`   // with last: the field earlier of a page, for the lines before it
	Patience int    `json:"patience,omitempty"` // after so many ms, at most 10000, a search answers with what it has found and how far it has come, instead of a refusal
}

// LogTextQuery is the query of GET /logs/text.
type LogTextQuery struct {
	Run string `json:"run"`
	LineFilter
	Execution  string `json:"execution,omitempty"`  // only of this execution, or of this step
	Workspaces string `json:"workspaces,omitempty"` // only of these workspaces: ids, separated by commas
	From       int    `json:"from,omitempty"`       // only what was stored since then, ms since 1970
}

// LineFilter selects log lines.
type LineFilter struct {
	Level int    `json:"level,omitempty"` // only lines of this level or above: 0 debug, 1 stdout, 2 info, 3 stderr, 4 warning, 5 error
	Grep  string `json:"grep,omitempty"`  // only lines that match this regular expression (RE2), with or without the codes that colour their text
	Steps string `json:"steps,omitempty"` // only of the step with this number, and of all that it has called; NUMBER/MODULE/TARGET: only of its calls of one target, and of what these have called
	Until int    `json:"until,omitempty"` // only what was stored before then, ms since 1970
}

// EntryFilter selects log lines or metric points.
type EntryFilter struct {
	Execution  string `json:"execution,omitempty"`  // only of this execution, or of this step
	Workspaces string `json:"workspaces,omitempty"` // only of these workspaces: ids, separated by commas
	From       int    `json:"from,omitempty"`       // only what was stored since then, ms since 1970
	After      string `json:"after,omitempty"`      // the cursor of an earlier page: go on behind it
	Cursor     string `json:"cursor,omitempty"`     // the same for a stream: the field cursor of the last event
}
