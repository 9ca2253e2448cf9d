package apitype

// EnvImportFailed begins the import error of deployed code that a node still serves to earlier runs.
const EnvImportFailed = "cannot serve it: with the current variables and secrets, "

// EnvVar is an environment variable of a workspace.
type EnvVar struct {
	Value string `json:"value"`
	// WorkspaceID is where the variable was set: this workspace, or the nearest one that it inherits
	// from.
	WorkspaceID string  `json:"workspaceId"`
	SetAt       int64   `json:"setAt"`
	SetBy       *string `json:"setBy"`
	// Deployment names the deployment that declares the variable in its pyproject.toml, if any.
	Deployment string `json:"deployment,omitempty"`
	// BaseSource is set if the workspace overrides an inherited variable. It names the deployment that declares
	// that one, or is "" if it was set by hand.
	BaseSource *string `json:"baseSource,omitempty"`
}

// ChangeEnvRequest is the body of POST /api/change_env.
type ChangeEnvRequest struct {
	WorkspaceID string            `json:"workspaceId" check:"text"`
	Set         map[string]string `json:"set,omitempty"`    // the variables to set, by name
	Delete      []string          `json:"delete,omitempty"` // the names of the variables to delete
	// RefuseSecrets refuses a value that contains one of the workspace's secrets.
	RefuseSecrets bool `json:"refuseSecrets,omitempty"`
	Idempotent
}

// EnvChanged is the response of POST /api/change_env.
type EnvChanged struct {
	// Warnings describe the code that the node cannot import with the new variables.
	Warnings []string `json:"warnings"`
	// Queued is set if the change concerns queued runs of this workspace.
	Queued *QueuedRuns `json:"queued,omitempty"`
}

// WorkerSecretsRequest is the body of POST /api/worker_secrets.
type WorkerSecretsRequest struct {
	WorkspaceID string   `json:"workspaceId" check:"text"`
	Names       []string `json:"names"` // the secrets that the worker's project lists
}

// WorkerSecret is a secret with which a worker imports its modules.
type WorkerSecret struct {
	Name    string `json:"name"`
	Value   string `json:"value,omitempty"`
	Missing string `json:"missing,omitempty"` // why there is no value, and what to do
}
