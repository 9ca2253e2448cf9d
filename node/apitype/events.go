package apitype

import "encoding/json"

// SendEventRequest is the body of POST /api/send_event.
type SendEventRequest struct {
	WorkspaceID    string          `json:"workspaceId,omitempty" check:"text"` // required unless workspace is set
	Workspace      string          `json:"workspace,omitempty" check:"text"`   // workspace name; ignored if workspaceId is set
	Key            string          `json:"key"`                                // the key that the receiver waits for: at most 200 bytes, without control characters
	Value          json.RawMessage `json:"value,omitempty"`                    // any JSON; defaults to null
	PythonValue    string          `json:"pythonValue,omitempty"`              // replaces value: a value as the Python client encodes it
	IdempotencyKey string          `json:"idempotencyKey,omitempty"`           // events with the same key and idempotency key are deduplicated for 7 days
	Idempotent
}

// SentEvent is the response of POST /api/send_event.
type SentEvent struct {
	EventID  string `json:"eventId"`
	RunID    string `json:"runId,omitempty"`    // the run that was waiting for the event; omitted if the event was queued
	Repeated bool   `json:"repeated,omitempty"` // true for a duplicate: the idempotency key was used before, and the other fields describe the original event
	Warning  string `json:"warning,omitempty"`  // if the workflow that has waited for the key has once=, and has finished
}

// DeleteEventRequest is the body of POST /api/delete_event.
type DeleteEventRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	EventID     string `json:"eventId" check:"text"`
	Idempotent
}

// DeleteEventsRequest is the body of POST /api/delete_events.
type DeleteEventsRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Key         string `json:"key"`
	Prefix      bool   `json:"prefix,omitempty"` // match all keys that start with key
	Idempotent
}

// DeletedEvents is the response of POST /api/delete_events.
type DeletedEvents struct {
	Count int `json:"count"`
}

// EventsQuery is the query of GET /topics/workspaces/{workspace}/events.
type EventsQuery struct {
	Key string `json:"key,omitempty"` // only events and waits with this key
}

// Events lists the unconsumed events of a workspace, and the steps that are still waiting for an
// event.
type Events struct {
	Pending []PendingEvent `json:"pending"` // oldest first, at most 1,000
	Waits   []EventWait    `json:"waits"`   // by key and then oldest first, at most 1,000
	// PendingCount and WaitCount are totals, including entries omitted from the lists.
	PendingCount int `json:"pendingCount"`
	WaitCount    int `json:"waitCount"`
}

// PendingEvent is an event that has not been consumed yet.
type PendingEvent struct {
	ID        string `json:"id"`
	Key       string `json:"key"`
	ExpiresAt int64  `json:"expiresAt"`
	EventContent
}

// EventContent is the value and the origin of an event.
type EventContent struct {
	Value   json.RawMessage `json:"value,omitempty"`   // as in the run document
	Preview string          `json:"preview,omitempty"` // the beginning of the value, as text
	SentAt  int64           `json:"sentAt,omitempty"`
	SentBy  string          `json:"sentBy,omitempty"` // the token, user, webhook or execution that sent it
}

// EventWait records that a step is waiting, or has waited, for an event.
type EventWait struct {
	Key       string `json:"key"`
	RunID     string `json:"runId"`
	StepID    string `json:"stepId"`
	Module    string `json:"module"`
	Target    string `json:"target"`
	Status    string `json:"status"` // waiting, received or timeout
	CreatedAt int64  `json:"createdAt"`
	Deadline  int64  `json:"deadline,omitempty"` // when the wait times out; omitted if it has no timeout
	Schema    string `json:"schema,omitempty"`   // a JSON Schema of the expected value, as text; only in the list of open waits, if the wait has a type
	EventID   string `json:"eventId,omitempty"`  // the received event, which the following fields describe
	EventContent
}

// RecordedEvent is the outcome of waiting for an event: its value, or a timeout.
type RecordedEvent struct {
	Key   string      `json:"key"`
	Value *ExactValue `json:"value"` // null for a timeout
}
