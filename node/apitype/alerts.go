package apitype

// Alert is a rule that says where notices go when something goes wrong.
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

// Tested is what became of a test.
type Tested struct {
	Delivered bool `json:"delivered"` // the address has taken it
	// Trouble is why it was not delivered, null if that is not known yet.
	Trouble *string `json:"trouble"`
}
