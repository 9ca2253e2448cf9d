package client

import (
	"context"
	"encoding/json"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Deploy is a new version of a deployment. Its bundle was stored as a blob before.
type Deploy struct {
	Name    string   `json:"name"`
	Bundle  string   `json:"bundle"`  // the key of the blob
	Modules []string `json:"modules"` // to import
	// Expects is the current version that the deployer has seen, 0 for none.
	Expects int `json:"expects"`
	// Environment is a JSON object that says how the Python environment is made; nil = it is that
	// of each node.
	Environment json.RawMessage `json:"environment,omitempty"`
	// Replace takes modules over that another deployment or a node by itself serves.
	Replace bool `json:"replace,omitempty"`
	// Script says that the code was sent only to be run: its schedules do not start, and it may be
	// removed when others need room.
	Script bool `json:"script,omitempty"`
	// Repair says that 'coflux fix' has made the version, so the project may lack its changes.
	Repair bool `json:"repair,omitempty"`
	// Renames says what happens if a trigger looks renamed.
	Renames Renames `json:"-"`
}

// Renames says what happens if a trigger of a new version looks like an existing one under another
// name. By default it starts without state.
type Renames struct {
	// Confirm refuses the version with CodeTriggerRenamed. The details map new names to old ones.
	Confirm bool
	// CarryOver gives the trigger the state and the pause of the old one.
	CarryOver bool
}

func (r Renames) options() apitype.RenameOptions {
	return apitype.RenameOptions{ConfirmRenames: r.Confirm, CarryOver: r.CarryOver}
}

// The codes with which a deployment is refused.
const (
	CodeDeployedMeanwhile = "deployed_meanwhile" // the current version is not the expected one
	CodeModuleServed      = "module_served"      // something else serves a module
	CodeImportFailed      = "import_failed"      // the node that was asked cannot import the modules
	CodeTriggerRenamed    = "trigger_renamed"    // see Renames
)

// Deploy makes a new version the current one, after a node has imported it. That may take as long
// as the import.
func (c *Client) Deploy(ctx context.Context, workspace string, d Deploy) (out Deployed, err error) {
	req := apitype.DeployRequest{WorkspaceID: workspace, Name: d.Name, Bundle: d.Bundle, Modules: d.Modules, Expects: d.Expects,
		Environment: d.Environment, Replace: d.Replace, Script: d.Script, Repair: d.Repair, RenameOptions: d.Renames.options()}
	err = c.changeBy(ctx, trying("/api/deploy"), req, &out)
	return out, err
}

// trying is a call for which a node imports code. It may take as long as the import. If the node
// ends meanwhile, no other node is asked: the code may be why.
func trying(path string) call {
	return call{path: path, timeout: -1, idempotent: true, untilDone: true, risky: true}
}

// Rollback goes back to an older version, 0 for the one before the current. It gets a new number.
func (c *Client) Rollback(ctx context.Context, workspace, name string, version, expects int) (out Deployed, err error) {
	return c.RollbackWith(ctx, workspace, name, version, expects, Renames{})
}

// RollbackWith is like Rollback, and says what happens to triggers that look renamed.
func (c *Client) RollbackWith(ctx context.Context, workspace, name string, version, expects int, renames Renames) (out Deployed, err error) {
	req := apitype.RollbackRequest{WorkspaceID: workspace, Name: name, Version: version, Expects: expects, RenameOptions: renames.options()}
	err = c.changeBy(ctx, trying("/api/rollback"), req, &out)
	return out, err
}

// RemoveDeployment removes a deployment with all its versions. It is refused while unfinished
// executions need it.
func (c *Client) RemoveDeployment(ctx context.Context, workspace, name string) error {
	return c.change(ctx, "/api/remove_deployment", apitype.RemoveDeploymentRequest{WorkspaceID: workspace, Name: name}, nil)
}

// Deployments lists the deployments of a workspace by name.
func (c *Client) Deployments(ctx context.Context, workspace string) (Document[map[string]Deployment], error) {
	return read[map[string]Deployment](ctx, c, topic("workspaces", workspace, "deployments"), nil)
}
