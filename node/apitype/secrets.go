package apitype

// Secret is an entry in the list of a workspace's secrets. It never includes the value.
type Secret struct {
	// WorkspaceID is where the secret was set: this workspace, or the nearest one that it inherits
	// from.
	WorkspaceID string  `json:"workspaceId"`
	SetAt       int64   `json:"setAt"`
	SetBy       *string `json:"setBy"`
	// Locked indicates that the value cannot be decrypted, because the mesh was restored without
	// the old mesh's secret.
	Locked bool `json:"locked,omitempty"`
	// NeededBy is set if served code of this workspace would lack the secret once it is deleted.
	NeededBy *MissingSecret `json:"neededBy,omitempty"`
}

// Rotated is the response to a rotation of the mesh secret.
type Rotated struct {
	// AdminToken replaces the mesh's initial token, which was invalidated with the old secret. It
	// is empty if the mesh had none.
	AdminToken string `json:"adminToken,omitempty"`
}

// SetSecretRequest is the body of POST /api/set_secret.
type SetSecretRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"text"` // name of the environment variable that the secret becomes
	Value       string `json:"value"`             // at least 8 characters, at most 32 KiB
	Idempotent
}

// DeleteSecretRequest is the body of POST /api/delete_secret.
type DeleteSecretRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"text"`
	Idempotent
}

// MissingSecret is a secret that served code declares, but that its workspace does not have.
type MissingSecret struct {
	Workspace string `json:"workspace"` // name
	Name      string `json:"name"`
	Target    string `json:"target"`  // the first task or workflow that declares it, as module/name
	Targets   int    `json:"targets"` // the number of those that declare it
}
