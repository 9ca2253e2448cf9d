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

// LogEntryDoc is the server's form of [LogEntry].
type LogEntryDoc struct {
	ID          string              `json:"id,omitempty"` // unique within the run
	ExecutionID string              `json:"executionId"`
	WorkspaceID string              `json:"workspaceId"`
	Timestamp   int64               `json:"timestamp"`
	Level       int                 `json:"level"`    // 0 debug, 1 stdout, 2 info, 3 stderr, 4 warning, 5 error
	Template    *string             `json:"template"` // the message, with {name} placeholders for values
	Values      map[string]ValueDoc `json:"values"`
}

// LogPage is a page of log entries. Cursor, if set, requests the next page.
type LogPage struct {
	Logs   []LogEntry `json:"logs"`
	Cursor *string    `json:"cursor"`

	Earlier string `json:"earlier,omitempty"` // selects the preceding lines, if LogQuery.Last was set and there are any
	Later   string `json:"later,omitempty"`   // replaces Cursor when Cursor is not set
	More    bool   `json:"more,omitempty"`    // some lines were not scanned
	Reached int64  `json:"reached,omitempty"` // timestamp that a search has reached, ms
	Silent  int    `json:"silent,omitempty"`  // number of nodes that did not respond
}

// LogPageDoc is the server's form of [LogPage].
type LogPageDoc struct {
	Logs   []LogEntryDoc `json:"logs"`
	Cursor *string       `json:"cursor"` // pass as after for the next page; null if there were no lines
	// Earlier is the value of the before parameter that fetches the preceding lines. It is set only
	// in responses to last, if earlier lines remain.
	Earlier string `json:"earlier,omitempty"`
	// Later is the value of the after parameter that fetches the following lines when cursor is
	// null. Among the responses to last, only the first has it.
	Later string `json:"later,omitempty"`
	More  bool   `json:"more,omitempty"` // some existing lines were not scanned; continue with earlier or later
	// Reached is the timestamp that an incomplete search has reached, in Unix milliseconds.
	Reached      int64 `json:"reached,omitempty"`
	Unresponsive int   `json:"silent,omitempty"` // number of nodes that did not respond; lines that only they have are missing
}

// LogsQuery is the query of GET /logs.
type LogsQuery struct {
	Run string `json:"run"`
	EntryFilter
	LineFilter
	Last     int64  `json:"last,omitempty" range:"1,1000"`      // return the last N lines, at most 1000, instead of the first; they are in chronological order
	Before   string `json:"before,omitempty"`                   // with last: the value of "earlier" in a page, to fetch the preceding lines
	Patience int64  `json:"patience,omitempty" range:"1,10000"` // search timeout in ms, at most 10000, after which a search returns its results and progress so far instead of an error
}

// LogTextQuery is the query of GET /logs/text. The route parses a LogsQuery, but documents only the
// parameters unrelated to pagination. TestPartialQueriesMatch checks that they agree.
type LogTextQuery struct {
	Run string `json:"run"`
	LineFilter
	Execution  string `json:"execution,omitempty"`                       // only lines of this execution or step
	Workspaces string `json:"workspaces,omitempty"`                      // only lines of these workspaces: comma-separated ids
	From       int64  `json:"from,omitempty" range:"0,9007199254740992"` // only lines stored from this time on, ms since 1970
}

// LineFilter selects log lines.
type LineFilter struct {
	Level int64  `json:"level,omitempty" range:"0,5"`                // only lines of this level or above: 0 debug, 1 stdout, 2 info, 3 stderr, 4 warning, 5 error
	Grep  string `json:"grep,omitempty"`                             // only lines that match this regular expression (RE2), with or without their color codes
	Steps string `json:"steps,omitempty"`                            // only lines of the step with this number and its descendants; NUMBER/MODULE/TARGET selects only its calls to one target, and their descendants; FIRST-LAST/MODULE/TARGET selects a target's steps in that range of numbers, and their descendants (LAST is optional, commas separate several ranges, and TARGET may be *); `A > B` applies selector B to the direct calls of the steps that A selects
	Until int64  `json:"until,omitempty" range:"0,9007199254740992"` // only lines stored before this time, ms since 1970
}

// EntryFilter selects log lines or metric points.
type EntryFilter struct {
	Execution  string `json:"execution,omitempty"`                       // only entries of this execution or step
	Workspaces string `json:"workspaces,omitempty"`                      // only entries of these workspaces: comma-separated ids
	From       int64  `json:"from,omitempty" range:"0,9007199254740992"` // only entries stored from this time on, ms since 1970
	After      string `json:"after,omitempty"`                           // cursor of an earlier page to continue after
	Cursor     string `json:"cursor,omitempty"`                          // like after, for a stream: the cursor field of the last event
}
