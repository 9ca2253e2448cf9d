package apitype

// Workspace is an entry of the workspace list.
type Workspace struct {
	Name   string  `json:"name"`
	BaseID *string `json:"baseId"`
	State  string  `json:"state"` // active, paused or archived
	// PausedAt is when the workspace was paused, in ms, and PausedBy is who paused it, if known.
	PausedAt int64  `json:"pausedAt,omitempty"`
	PausedBy string `json:"pausedBy,omitempty"`
	// Bases has the names of its base, the base of that, and so on. It is absent without a base.
	Bases *[]string `json:"bases,omitempty"`
}

// CreateWorkspaceRequest is the body of POST /api/create_workspace.
type CreateWorkspaceRequest struct {
	Name   string `json:"name" check:"text,200"`
	BaseID string `json:"baseId,omitempty" check:"text"` // id of the base workspace
	Idempotent
}

// UpdateWorkspaceRequest is the body of POST /api/update_workspace.
type UpdateWorkspaceRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name,omitempty" check:"text,200"`
	BaseID      string `json:"baseId,omitempty" check:"text"` // null removes the base
	Idempotent
}

// WorkspaceRequest names a workspace.
type WorkspaceRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Idempotent
}
