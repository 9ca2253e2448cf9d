package apitype

// LogSearchQuery is the query of GET /api/search_logs.
type LogSearchQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Grep        string `json:"grep"`                        // a regular expression (RE2) that lines must match
	Level       int64  `json:"level,omitempty" range:"0,5"` // only lines of this level or above, as for /logs
	RunFilter
	Failure string `json:"failure,omitempty"` // as for /api/runs
	ReadQuery
}

// LogSearchProgress says how far one request of a log search got.
type LogSearchProgress struct {
	Searched int `json:"searched"` // number of runs that this request has searched
	// Reached is the creation time of the oldest of those runs, ms. It is 0 if there were none.
	Reached int64   `json:"reached"`
	Cursor  *string `json:"cursor"` // pass as before to search older runs; null if there are none
	// Unresponsive is the number of nodes that did not respond. Lines that only they have are missing.
	Unresponsive int `json:"unresponsive"`
}

// LogSearchPage is a part of the result of a log search, newest run first.
type LogSearchPage struct {
	Matches []LogMatch `json:"matches"`
	LogSearchProgress
}

// LogSearchPageDoc is the server's form of [LogSearchPage].
type LogSearchPageDoc struct {
	Matches []LogMatchDoc `json:"matches"`
	LogSearchProgress
}

// LogMatch is a run with the first of its lines that match a search.
type LogMatch struct {
	Run  RunSummary `json:"run"`
	Logs []LogEntry `json:"logs"`
	More bool       `json:"more"`
}

// LogMatchDoc is the server's form of [LogMatch].
type LogMatchDoc struct {
	Run  RunSummary    `json:"run"`
	Logs []LogEntryDoc `json:"logs"` // empty if the search stopped in a long log before it found any
	More bool          `json:"more"` // the log was not read to its end; /logs returns all matching lines
}
