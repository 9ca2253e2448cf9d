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
	// Nodes are those that serve the workspace and are alive, by name: "" if the node offers the current version, otherwise what holds it up.
	Nodes map[string]string `json:"nodes"`
	// Unmet says for targets of the current version what they need and no node has, a sentence each: their executions wait.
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

// DeploymentCode is what nodes import of a deployment.
type DeploymentCode struct {
	Deployment, Bundle string
	Imports            []string
	// Environment as in state.DeployedVersion.
	Environment []byte
}

// DeploymentHost is a node that serves what is deployed. Trouble is why it cannot import the code that was asked for, "" for nothing known.
type DeploymentHost struct{ ID, Name, Trouble string }
