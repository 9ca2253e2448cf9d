package apitype

// PreviewRollbackRequest is the body of POST /api/preview_rollback.
type PreviewRollbackRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"deployment"`
	Version     int    `json:"version,omitempty"` // as in POST /api/rollback
}

// RollbackPreview compares the current schedules and triggers with those that a version declares.
type RollbackPreview struct {
	Schedules []DeclarationChange `json:"schedules"`
	Triggers  []DeclarationChange `json:"triggers"`
	Settings  []SettingChange     `json:"settings"`
}

// DeclarationChange is a schedule or trigger that differs. One with a new name is listed under both.
type DeclarationChange struct {
	Name string `json:"name"`
	// Before says when it is due, or what it watches. It is omitted for one that would be added.
	Before string `json:"before,omitempty"`
	// After is omitted for one that would be removed. It equals Before if only other options differ.
	After string `json:"after,omitempty"`
}
