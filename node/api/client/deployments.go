package client

import (
	"context"
	"encoding/json"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Deploy is a new version of a deployment. Its bundle must already be stored as a blob.
type Deploy struct {
	Name    string   `json:"name"`
	Bundle  string   `json:"bundle"`  // the key of the blob
	Modules []string `json:"modules"` // modules to import
	// Expects is the version that the deployer expects to be current, or 0 for none.
	Expects int `json:"expects"`
	// Environment is a JSON object that describes how to build the Python environment. If it is
	// nil, each node uses its own.
	Environment json.RawMessage `json:"environment,omitempty"`
	// Replace takes over modules that another deployment serves, or that a node serves outside any
	// deployment.
	Replace bool `json:"replace,omitempty"`
	// Script indicates that the code was uploaded only to be run: its schedules do not start, and
	// it may be evicted to make room for other deployments.
	Script bool `json:"script,omitempty"`
	// Repair indicates that 'coflux fix' created the version, so the project may lack its changes.
	Repair bool `json:"repair,omitempty"`
	// Git is the commit that the code is from, or nil.
	Git *GitCommit `json:"git,omitempty"`
	// Renames controls what happens if a trigger appears to have been renamed.
	Renames Renames `json:"-"`
	// ChangeKeys names the functions, as MODULE/NAME, whose once= option may change, although their
	// recorded effects can then repeat. Other such changes are refused with CodeKeysChanged.
	ChangeKeys []string `json:"changeKeys,omitempty"`
	// Settings are the variables, alerts and limits that the version declares, or nil for none.
	Settings *ProjectSettings `json:"settings,omitempty"`
}

// The documents of declared settings.
type (
	ProjectSettings = apitype.ProjectSettings
	ProjectAlert    = apitype.ProjectAlert
	ProjectLimit    = apitype.ProjectLimit
	SettingChange   = apitype.SettingChange
)

// Renames controls what happens if a trigger in a new version appears to be an existing trigger
// under another name. By default it starts without state, unless the rename is clear.
type Renames struct {
	// Confirm refuses the version with CodeTriggerRenamed. The details map new names to old ones.
	Confirm bool
	// CarryOver transfers the old trigger's state and paused status to the new one.
	CarryOver bool
}

func (r Renames) options() apitype.RenameOptions {
	return apitype.RenameOptions{ConfirmRenames: r.Confirm, CarryOver: r.CarryOver}
}

// Error codes for a refused deployment.
const (
	CodeDeployedMeanwhile = "deployed_meanwhile" // conflict: the current version is not the expected one
	CodeModuleServed      = "module_served"      // a module is already served by something else
	CodeImportFailed      = "import_failed"      // the node that received the request cannot import the modules
	CodeKeysChanged       = "keys_changed"       // see Deploy.ChangeKeys
	CodeTriggerRenamed    = "trigger_renamed"    // see Renames
	CodeVariablesChanged  = "variables_changed"  // see RollbackOptions.ChangeVariables
)

// Deploy makes a new version the current one, after a node has imported it. That may take as long
// as the import.
func (c *Client) Deploy(ctx context.Context, workspace string, d Deploy) (out Deployed, err error) {
	err = c.changeWith(ctx, importCall("/api/deploy"), d.request(workspace), &out)
	return out, err
}

// DeployPlan describes what a deploy would do.
type DeployPlan = apitype.DeployPlan

// FunctionChanges, ScheduleChanges and TriggerChanges name what a deploy changes.
type (
	FunctionChanges = apitype.FunctionChanges
	ScheduleChanges = apitype.ScheduleChanges
	TriggerChanges  = apitype.TriggerChanges
)

// PlanDeploy returns what Deploy would do, and changes nothing. imported describes the modules, as
// 'coflux deploy --dry-run' does.
func (c *Client) PlanDeploy(
	ctx context.Context,
	workspace string,
	d Deploy,
	imported json.RawMessage,
) (out DeployPlan, err error) {
	req := apitype.PlanDeployRequest{DeployRequest: d.request(workspace), Imported: imported}
	err = c.post(ctx, call{path: "/api/plan_deploy", body: req, timeout: -1, idempotent: true}, &out)
	return out, err
}

func (d Deploy) request(workspace string) apitype.DeployRequest {
	req := apitype.DeployRequest{WorkspaceID: workspace, Name: d.Name, Bundle: d.Bundle, Modules: d.Modules, Expects: d.Expects,
		Environment: d.Environment, Replace: d.Replace, Script: d.Script, Repair: d.Repair,
		NeedsDefaults: true, Git: d.Git, RenameOptions: d.Renames.options()}
	req.ChangeKeys = d.ChangeKeys
	req.Settings = d.Settings
	return req
}

// importCall returns a call that makes a node import code. It may take as long as the import. If
// the node exits in the meantime, no other node is tried, because the code may be the cause.
func importCall(path string) call {
	return call{path: path, timeout: -1, idempotent: true, untilDone: true, mayCrashNode: true}
}

// RollbackOptions has the options of a rollback. Version is the older version, or 0 for the previous one.
type RollbackOptions struct {
	Version, Expects int
	Renames          Renames
	// KeepQueued leaves all runs on their version, even those that have not started.
	KeepQueued bool
	// KeepStarted leaves the runs that have started on their version.
	KeepStarted bool
	// ChangeKeys names the functions, as MODULE/NAME, whose once= option may change.
	ChangeKeys []string
	// ChangeVariables allows the rollback to change the variables that the deployment declares.
	ChangeVariables bool
}

// RollbackWithOptions reverts a deployment to an older version.
func (c *Client) RollbackWithOptions(ctx context.Context, workspace, name string, o RollbackOptions) (out Deployed, err error) {
	req := apitype.RollbackRequest{WorkspaceID: workspace, Name: name, Version: o.Version, Expects: o.Expects, KeepQueued: o.KeepQueued, RenameOptions: o.Renames.options()}
	req.ChangeKeys = o.ChangeKeys
	req.ChangeVariables = o.ChangeVariables
	if o.KeepStarted && !o.KeepQueued {
		req.MoveStarted = new(false)
	}
	err = c.changeWith(ctx, importCall("/api/rollback"), req, &out)
	return out, err
}

// The documents of MoveStarted.
type (
	MoveStartedRequest = apitype.MoveStartedRequest
	MovedStarted       = apitype.MovedStarted
	StartedRuns        = apitype.StartedRuns
)

// MoveStarted takes started runs off the versions that a rollback has passed. Repeat it with the cursor
// of each reply. It is safe to repeat after any error.
func (c *Client) MoveStarted(ctx context.Context, req MoveStartedRequest) (out MovedStarted, err error) {
	ctx = WithOperation(ctx, &Operation{}) // it needs no retry key
	err = c.post(ctx, call{path: "/api/move_started", body: req, idempotent: true, timeout: -1}, &out)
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
