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

// DismissInputRequest is the body of POST /api/dismiss_input.
type DismissInputRequest struct {
	InputID string `json:"inputId" check:"text"`
	Idempotent
}
