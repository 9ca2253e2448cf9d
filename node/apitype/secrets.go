package apitype

// Secret is an entry in the list of a workspace's secrets. It never has the value.
type Secret struct {
	// WorkspaceID is where it was set: this workspace, or the nearest that it inherits from.
	WorkspaceID string  `json:"workspaceId"`
	SetAt       int64   `json:"setAt"`
	SetBy       *string `json:"setBy"`
	// Locked says that the value cannot be read, because the mesh was restored without the secret
	// of the old one.
	Locked bool `json:"locked,omitempty"`
}

// Rotated is the reply to a rotation of the mesh secret.
type Rotated struct {
	// AdminToken replaces the first token of the mesh, which ended with the old secret. It is empty
	// if the mesh had none.
	AdminToken string `json:"adminToken,omitempty"`
}

// SetSecretRequest is the body of POST /api/set_secret.
type SetSecretRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"text"` // of the environment variable that it becomes
	Value       string `json:"value"`             // at least 8 characters, at most 32 KiB
	Idempotent
}

// DeleteSecretRequest is the body of POST /api/delete_secret.
type DeleteSecretRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"text"`
	Idempotent
}
