package apitype

// Alert is a rule for sending notifications when something goes wrong.
type Alert struct {
	// WorkspaceID is null for an alert of all workspaces.
	WorkspaceID *string  `json:"workspaceId"`
	Name        string   `json:"name"`
	Workflow    *string  `json:"workflow"` // module/target; null = all
	On          []string `json:"on"`
	After       *int64   `json:"after"` // milliseconds; null = as usual
	// To shows where notices go, without passwords and paths.
	To        string `json:"to"`
	CreatedAt int64  `json:"createdAt"`
	SentAt    *int64 `json:"sentAt"`
	// Trouble is why the latest notice could not be delivered, null if it was.
	Trouble *string `json:"trouble"`
}

// Tested is the outcome of a test notification.
type Tested struct {
	Delivered bool `json:"delivered"` // the address has taken it
	// Trouble is why it was not delivered, null if that is not known yet.
	Trouble *string `json:"trouble"`
}

// CreateAlertRequest is the body of POST /api/create_alert.
type CreateAlertRequest struct {
	WorkspaceID string   `json:"workspaceId,omitempty" check:"text"` // absent for an alert of all workspaces
	Name        string   `json:"name" check:"text"`
	Workflow    string   `json:"workflow,omitempty" check:"workflow,200"` // module/target; absent = all
	On          []string `json:"on"`                                      // failed, recovered, not-started, not-finished, question, node, disk
	After       int64    `json:"after,omitempty" check:"millis"`          // milliseconds that it has to last; absent = as usual
	To          string   `json:"to" check:"longtext,4096"`                // where notices go; 'coflux help alerts create' lists the forms
	Idempotent
}

// DeleteAlertRequest is the body of POST /api/delete_alert.
type DeleteAlertRequest struct {
	WorkspaceID string `json:"workspaceId,omitempty" check:"text"` // absent for an alert of all workspaces
	Name        string `json:"name" check:"text"`
}

// TestAlertRequest is the body of POST /api/test_alert.
type TestAlertRequest struct {
	WorkspaceID string `json:"workspaceId,omitempty" check:"text"` // absent for an alert of all workspaces
	Name        string `json:"name" check:"text"`
	TimeoutMs   int64  `json:"timeoutMs,omitempty" check:"millis"` // how long to wait for the delivery, at most 25,000; 0 = not at all
}
