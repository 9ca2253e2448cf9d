package apitype

import "encoding/json"

// State is a state variable: a named value that outlives runs, as seen from one workspace.
type State struct {
	// Current is the committed value, or null if there is none. It may be inherited.
	Current *StateVersion `json:"current"`
	// LockedBy is the id of the run that holds the lock, or null.
	LockedBy *string `json:"lockedBy"`
	// Waiting is the number of runs that are waiting for the lock.
	Waiting int `json:"waiting"`
	// History lists the recent changes in the workspace itself, newest first. It is omitted in list
	// responses.
	History []StateVersion `json:"history,omitempty"`
}

// StateVersion is one change to a state variable.
type StateVersion struct {
	// WorkspaceID is where the change was made: this workspace, or one that it inherits from.
	WorkspaceID string `json:"workspaceId"`
	Version     int64  `json:"version"` // sequence number of the change in that workspace, starting at 1
	// Content is the new value. It is omitted in list responses and for deletions.
	Content *ExactValue `json:"content,omitempty"`
	Preview string      `json:"preview"` // the start of the value, for display
	Deleted bool        `json:"deleted"`
	SetAt   int64       `json:"setAt"`
	// RunID and Workflow identify the run that committed the change. They are null if a client made
	// it, and SetBy is then the name of that client, if it has one.
	RunID    *string `json:"runId"`
	Workflow *string `json:"workflow"`
	SetBy    *string `json:"setBy"`
}

// SetStateRequest is the body of POST /api/set_state.
type SetStateRequest struct {
	WorkspaceID string          `json:"workspaceId" check:"text"`
	Name        string          `json:"name"`
	Value       json.RawMessage `json:"value,omitempty"`       // any JSON, up to 16 MiB; Python converts it to the type of the state variable
	PythonValue string          `json:"pythonValue,omitempty"` // alternative to value: a value as the Python client encodes it
	Version     int64           `json:"version,omitempty"`     // alternative to value: restore the value of this version in the history
	Idempotent
}

// DeleteStateRequest is the body of POST /api/delete_state.
type DeleteStateRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name"`
	Idempotent
}

// StateRead is the value that a run read from a state variable.
type StateRead struct {
	Content    *ExactValue `json:"content"`    // null if the variable had no value
	FromClient bool        `json:"fromClient"` // a client set the value, so it is converted to the variable's type
}
