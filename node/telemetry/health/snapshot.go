// Package health checks the health of a mesh, for 'coflux doctor' and the web UI.
package health

import (
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Snapshot holds the data that the checks examine.
type Snapshot struct {
	Now         time.Time
	Mesh        apitype.Nodes
	Diagnostics *apitype.Diagnostics
	// Workspaces is empty without a quorum.
	Workspaces []Workspace
}

// Workspace holds the state of a workspace that is not archived.
type Workspace struct {
	Name        string
	Paused      bool
	Sessions    map[string]apitype.Session
	Deployments map[string]apitype.Deployment
	Triggers    map[string]apitype.Trigger
	// Unknown is nil if no outcome is unknown. UnknownError is why some may be missing. The web UI's
	// checks have neither, because its home page lists unknown outcomes itself.
	Unknown      *apitype.UnknownEffects
	UnknownError string
}
