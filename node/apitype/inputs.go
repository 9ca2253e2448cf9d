package apitype

import "encoding/json"

// InputSummary is an entry of the list of inputs.
type InputSummary struct {
	RunID     string              `json:"runId"`
	CreatedAt int64               `json:"createdAt"`
	Title     *string             `json:"title"`
	Requires  map[string][]string `json:"requires"`
}

// Input is a question for a user.
type Input struct {
	Key          *string             `json:"key"`
	Template     string              `json:"template"`
	Placeholders map[string]*Value   `json:"placeholders"`
	Schema       *string             `json:"schema"` // JSON Schema, encoded as a string
	Initial      json.RawMessage     `json:"initial"`
	Title        *string             `json:"title"`
	Actions      []string            `json:"actions"` // labels: respond, dismiss
	Requires     map[string][]string `json:"requires"`
	CreatedAt    int64               `json:"createdAt"` // ms
	Response     *InputResponse      `json:"response"`  // nil while the input is open
}

// InputDoc is the server's form of [Input].
type InputDoc struct {
	Key          *string              `json:"key"`
	Template     string               `json:"template"` // Markdown, with {name} for a placeholder
	Placeholders map[string]*ValueDoc `json:"placeholders"`
	Schema       *string              `json:"schema"` // JSON Schema, encoded as a string
	Initial      json.RawMessage      `json:"initial"`
	Title        *string              `json:"title"`
	Actions      []string             `json:"actions"` // labels: respond, dismiss
	Requires     map[string][]string  `json:"requires"`
	CreatedAt    int64                `json:"createdAt"`
	Response     *InputResponse       `json:"response"`
	// Active reports whether an unfinished execution has submitted the input, or is waiting for it. It is
	// set only in topics.
	Active *bool `json:"active,omitempty"`
	// Files lists the run's latest assets, newest first, as context for the user who answers. It is
	// set only in topics, and only while the input is open.
	Files []AssetReference `json:"files,omitempty"`
	// FileCount is the number of assets, including those that Files omits.
	FileCount int `json:"fileCount,omitempty"`
}

// InputStatus is an input as it appears in the run document. Status is null while the input is
// open.
type InputStatus struct {
	Title  *string `json:"title"`
	Status *string `json:"status"` // value or dismissed; null while the input is open
	// Answer is the beginning of the answer's JSON. EndedAt is when the input was answered or
	// dismissed, in ms, and EndedBy is the user who answered or dismissed it.
	Answer  string `json:"answer,omitempty"`
	EndedAt int64  `json:"endedAt,omitempty"`
	EndedBy string `json:"endedBy,omitempty"`
}

// AnsweredInput is a question that was answered or dismissed.
type AnsweredInput struct {
	InputID  string `json:"inputId"`
	Question string `json:"question"` // its title, or else the first line of its text
	InputStatus
}

// InputResponse is the answer to an input, or its dismissal.
type InputResponse struct {
	Type      string          `json:"type"` // value or dismissed
	CreatedAt int64           `json:"createdAt"`
	CreatedBy *Actor          `json:"createdBy"`
	Value     json.RawMessage `json:"value,omitempty"`
}

// GetInputRequest is the body of POST /api/get_input.
type GetInputRequest struct {
	InputID string `json:"inputId" check:"text"`
}

// RespondInputRequest is the body of POST /api/respond_input.
type RespondInputRequest struct {
	InputID string          `json:"inputId" check:"text"`
	Value   json.RawMessage `json:"value,omitempty"` // must match the schema of the input; defaults to null
	Idempotent
}

// CheckAnswerRequest is the body of POST /api/check_answer.
type CheckAnswerRequest struct {
	InputID string          `json:"inputId" check:"text"`
	Value   json.RawMessage `json:"value,omitempty"` // defaults to null
}

// DismissInputRequest is the body of POST /api/dismiss_input.
type DismissInputRequest struct {
	InputID string `json:"inputId" check:"text"`
	Idempotent
}

// InputsQuery is the query of GET /topics/workspaces/{workspace}/inputs.
type InputsQuery struct {
	Limit int64 `json:"limit,omitempty" range:"1,10000"` // at most 10,000, which is the default. The Coflux-Left-Off header reports the number omitted
	ReadQuery
}
