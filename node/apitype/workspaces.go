package apitype

// Workspace is an entry of the workspace list.
type Workspace struct {
	Name   string  `json:"name"`
	BaseID *string `json:"baseId"`
	State  string  `json:"state"` // active, paused or archived
	// PausedAt is when it was paused, ms, and PausedBy who has done that, as far as that is known.
	PausedAt int64  `json:"pausedAt,omitempty"`
	PausedBy string `json:"pausedBy,omitempty"`
}
