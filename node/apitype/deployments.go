package apitype

import "encoding/json"

// Deployed is the version that is current now.
type Deployed struct {
	Name    string `json:"name"`
	Version int    `json:"version"`
	// By is who has deployed it, and At when, ms; only in documents of runs.
	By string `json:"by,omitempty"`
	At int64  `json:"at,omitempty"`
}

// Deployment is code that the mesh carries to the nodes of a workspace.
type Deployment struct {
	Version int      `json:"version"` // the current one, which new runs use
	Modules []string `json:"modules"` // that new runs take from it
	// TakenOver says that new runs take a module of its current version from another deployment.
	TakenOver bool                `json:"takenOver,omitempty"`
	Versions  []DeploymentVersion `json:"versions"` // that are kept, the newest first
	Script    bool                `json:"script"`   // it is a single file that was sent only to be run
	// Nodes are those that serve the workspace and are alive, by name: "" if the node offers the
	// current version, otherwise what holds it up.
	Nodes map[string]string `json:"nodes"`
	// Unmet says for targets of the current version what they need and no node has, a sentence
	// each: their executions wait.
	Unmet []string `json:"unmet"`
}

// DeploymentVersion is one version of a deployment.
type DeploymentVersion struct {
	Version     int             `json:"version"`
	Bundle      string          `json:"bundle"` // GET /blobs/KEY gives it
	Size        int64           `json:"size"`   // of the bundle, bytes
	Modules     []string        `json:"modules"`
	Environment json.RawMessage `json:"environment"` // as it was given; null = each node has its own
	CreatedAt   int64           `json:"createdAt"`
	CreatedBy   *string         `json:"createdBy"`
	From        *int            `json:"from"`             // the older version to which this one went back
	Executions  int             `json:"executions"`       // unfinished ones that use it
	Repair      bool            `json:"repair,omitempty"` // it was made by 'coflux fix'
}

// DeploymentCode identifies the code of a deployment that nodes import.
type DeploymentCode struct {
	Deployment, Bundle string
	Imports            []string
	// Environment as in state.DeployedVersion.
	Environment []byte
}

// DeploymentHost is a node that serves deployments. Trouble is the error from importing the
// requested code, if any.
type DeploymentHost struct{ ID, Name, Trouble string }

// DeployRequest is the body of POST /api/deploy.
type DeployRequest struct {
	WorkspaceID string          `json:"workspaceId" check:"text"`
	Name        string          `json:"name" check:"deployment"` // letters, digits, dots, _ and -, at most 63
	Bundle      string          `json:"bundle" check:"text"`     // the key of the blob that has the code: a tar, compressed with zstd, whose paths are those of the modules
	Modules     []string        `json:"modules"`                 // to import
	Expects     int             `json:"expects,omitempty"`       // the version that is current as far as you know, 0 for none; if it is another one by now, nothing changes
	Environment json.RawMessage `json:"environment,omitempty"`   // how the Python environment is made; if it is left out, each node uses its own
	Replace     bool            `json:"replace,omitempty"`       // take over modules that another deployment or a node by itself serves, for new runs
	Script      bool            `json:"script,omitempty"`        // a single file that is sent only to be run: its schedules do not start, and it is removed when the workspace has 100 deployments
	Repair      bool            `json:"repair,omitempty"`        // the code is a repair that the project may lack; 'coflux deploy' warns before it undoes that
	RenameOptions
	Idempotent
}

// RenameOptions say what happens if a trigger of the new version seems to be renamed.
type RenameOptions struct {
	ConfirmRenames bool `json:"confirmRenames,omitempty"` // if a trigger looks renamed, refuse with trigger_renamed; the details map new names to old ones
	CarryOver      bool `json:"carryOver,omitempty"`      // give a trigger that looks renamed the state and pause of the old one
}

// RollbackRequest is the body of POST /api/rollback.
type RollbackRequest struct {
	WorkspaceID   string `json:"workspaceId" check:"text"`
	Name          string `json:"name" check:"deployment"`
	Version       int    `json:"version,omitempty"` // to go back to; if it is left out, the newest one whose code differs from the current
	Expects       int    `json:"expects,omitempty"` // as for a deployment, but may be left out
	RenameOptions `check:"deferred"`
	Idempotent
}

// RemoveDeploymentRequest is the body of POST /api/remove_deployment.
type RemoveDeploymentRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"deployment"`
	Idempotent
}
