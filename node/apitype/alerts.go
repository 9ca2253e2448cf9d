package apitype

// Alert is a rule for sending notifications when something goes wrong.
type Alert struct {
	// WorkspaceID is null for an alert that applies to all workspaces.
	WorkspaceID *string  `json:"workspaceId"`
	Name        string   `json:"name"`
	Workflow    *string  `json:"workflow"` // module/target; null = all
	On          []string `json:"on"`
	After       *int64   `json:"after"` // milliseconds; null = default
	// To is the destination of notifications, without passwords and paths.
	To        string `json:"to"`
	CreatedAt int64  `json:"createdAt"`
	SentAt    *int64 `json:"sentAt"`
	// Trouble is the delivery error of the latest notification, or null if it was delivered.
	Trouble    *string `json:"trouble"`
	RemindMs   int64   `json:"remindMs,omitempty"`   // the time between reminders of a repeated failure
	MutedUntil int64   `json:"mutedUntil,omitempty"` // ms; absent unless it is muted. In the year 9999 if it has no end
	// Deployment names the deployment that declares the alert in its pyproject.toml, if any.
	Deployment string `json:"deployment,omitempty"`
}

// Tested is the outcome of a test notification.
type Tested struct {
	Delivered bool `json:"delivered"` // the destination accepted the notification
	// Trouble is the delivery error, or null if none is known yet.
	Trouble *string `json:"trouble"`
}

// CreateAlertRequest is the body of POST /api/create_alert.
type CreateAlertRequest struct {
	WorkspaceID string   `json:"workspaceId,omitempty" check:"text" filter:"true"` // omit for an alert that applies to all workspaces
	Name        string   `json:"name" check:"text"`
	Workflow    string   `json:"workflow,omitempty" check:"workflow,200" filter:"true"` // module/target; omit for all
	On          []string `json:"on,omitzero"`                                           // omit for all except disk-forecast and alive: failed, task-failed, retrying, recovered, missed, skipped, not-started, not-finished, question, quota, pool, node, disk, disk-forecast, alive
	After       int64    `json:"after,omitempty" check:"millis"`                        // how long the condition must last, ms; omit for the default
	To          string   `json:"to" check:"longtext,4096"`                              // destination of notifications; 'coflux help alerts create' lists the formats
	RemindMs    int64    `json:"remindMs,omitempty" check:"millis"`                     // report a repeated failure only this often, with a count; omit to send each
	Idempotent
}

// DeleteAlertRequest is the body of POST /api/delete_alert.
type DeleteAlertRequest struct {
	WorkspaceID string `json:"workspaceId,omitempty" check:"text"` // omit for an alert that applies to all workspaces
	Name        string `json:"name" check:"text"`
}

// MuteAlertRequest is the body of POST /api/mute_alert.
type MuteAlertRequest struct {
	WorkspaceID string `json:"workspaceId,omitempty" check:"text"` // omit for an alert that applies to all workspaces
	Name        string `json:"name" check:"text"`
	ForMs       int64  `json:"forMs" check:"millis"` // 0 unmutes it
}

// TestAlertRequest is the body of POST /api/test_alert.
type TestAlertRequest struct {
	WorkspaceID string `json:"workspaceId,omitempty" check:"text"` // omit for an alert that applies to all workspaces
	Name        string `json:"name" check:"text"`
	TimeoutMs   int64  `json:"timeoutMs,omitempty" check:"millis"` // how long to wait for delivery, at most 25,000; 0 = do not wait
}
