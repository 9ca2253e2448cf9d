package apitype

// RunProgressQuery is the query of GET /api/run_progress.
type RunProgressQuery struct {
	WorkspaceID string `json:"workspaceId"`
	RunID       string `json:"runId"`
	Questions   int64  `json:"questions,omitempty" range:"0,2147483647" default:"0"` // how many questions to list; default 0
	ReadQuery
}

// RunProgress is how far a run has come.
type RunProgress struct {
	Count     float64       `json:"count"`     // the finished items of the current loop or map; 0 if there is none
	Total     *float64      `json:"total"`     // the number of its items; null if unknown
	Message   string        `json:"message"`   // the first question if waiting, and otherwise the name of the loop or map; may be empty
	Waiting   bool          `json:"waiting"`   // whether the run waits for a person to answer a question
	Questions []RunQuestion `json:"questions"` // oldest first; empty unless requested
}

// RunQuestion is a question that a run is waiting for.
type RunQuestion struct {
	InputID string  `json:"inputId"`
	Text    string  `json:"text"`   // the title and the first line, as plain text
	Schema  *string `json:"schema"` // the JSON Schema of the answer; null if any answer is accepted
}
