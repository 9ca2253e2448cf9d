package apitype

import (
	"cmp"
	"encoding/json"
	"slices"
)

// Deployed is the version that is now current.
type Deployed struct {
	Name    string `json:"name"`
	Version int    `json:"version"`
	// By is the user who deployed the version, and At is the time of the deployment, in ms. Both
	// are set only in run documents.
	By string `json:"by,omitempty"`
	At int64  `json:"at,omitempty"`
	// Git is the commit that the version was deployed from, if any. It is set only in run documents.
	Git *GitCommit `json:"git,omitempty"`
	// Warnings describe values that the import has read, and that are wrong for runs, such as the
	// current time. They are set only in the response to a deploy or a rollback.
	Warnings *[]string `json:"warnings,omitempty"` // a pointer, so that Deployed stays comparable
	// Notes is set only in the response to a deploy or a rollback that changes the defaults.
	Notes *[]string `json:"notes,omitempty"`
	// Resumed is set only in the response to a deploy or a rollback that has resumed something.
	Resumed *Resumed `json:"resumed,omitempty"`
	// Settings is set only in the response to a deploy or a rollback that changes declared settings.
	Settings *[]SettingChange `json:"settings,omitempty"`
	// Queued is set only in the response to a deploy or a rollback that concerns queued runs.
	Queued *QueuedRuns `json:"queued,omitempty"`
	// From is the version that a rollback has restored, and Withdrawn the one that it has replaced.
	From      int `json:"from,omitempty"`
	Withdrawn int `json:"withdrawn,omitempty"`
	// Started is set only in the response to a rollback that leaves runs on the versions that it passes.
	Started *StartedRuns `json:"started,omitempty"`
	// MovedStarted is set only in the response to a rollback that has moved the started runs. If that has failed,
	// a warning says why, and POST /api/move_started continues it.
	MovedStarted *MovedStarted `json:"movedStarted,omitempty"`
}

// StartedRuns counts the runs with unfinished steps on the versions that a rollback has passed, other
// than the queued runs that it moves.
type StartedRuns struct {
	Versions []int `json:"versions"` // those that the runs use
	// Movable is the number of runs that keep their version unless POST /api/move_started is called.
	// For a durable function that has made calls, that then depends on its replay.
	Movable int `json:"movable"`
	// Moving is the number whose attempts in progress finish on their version, and whose later attempts
	// and calls use the restored code.
	Moving  int           `json:"moving"`
	Staying []StayingRuns `json:"staying"` // those with a step that cannot move
	// Changed names the functions whose later calls by the moving runs may stay, because the restored code
	// lacks them, or has other parameters or once= keys.
	Changed []string `json:"changed,omitempty"`
}

// MoveStartedRequest is the body of POST /api/move_started.
type MoveStartedRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"deployment"`
	// Version has the current code. The runs of later versions move or, if it is the current
	// version, those of all others. Without it, the runs of
	// the versions that the newest rollback has passed move to the current code.
	Version int `json:"version,omitempty"`
	// Cursor is from the previous reply. The first request moves all but the durable workflows that
	// have made calls, and each later one replays a batch of those.
	Cursor string `json:"cursor,omitempty"`
}

// MovedStarted is the result of one request to POST /api/move_started.
type MovedStarted struct {
	Replayed  int           `json:"replayed"`  // the number of durable workflows in this batch that have moved
	Skipped   []SkippedRuns `json:"skipped"`   // those that stay. The code is the status of their check, or that of an error
	Remaining int           `json:"remaining"` // the number that have yet to be replayed
	Cursor    *string       `json:"cursor"`    // null after the last batch
	// Before is set in the first reply if there are runs to move.
	Before *StartedRuns `json:"before,omitempty"`
	// Started is what remains after the last batch, if anything. Its movable runs are the skipped ones.
	Started *StartedRuns `json:"started,omitempty"`
}

// Add makes m include the next batch.
func (m *MovedStarted) Add(batch MovedStarted) {
	m.Replayed += batch.Replayed
	m.Before = cmp.Or(m.Before, batch.Before)
	m.Started = batch.Started
	for _, s := range batch.Skipped {
		if i := slices.IndexFunc(m.Skipped, func(known SkippedRuns) bool { return known.Code == s.Code }); i >= 0 {
			m.Skipped[i].Count += s.Count
		} else {
			m.Skipped = append(m.Skipped, s)
		}
	}
}

// QueuedRuns describes what a change of code or variables means for the runs that have not started,
// and for runs of one step between retries.
type QueuedRuns struct {
	Moved   int           `json:"moved"`   // the number that start with the change
	Movable int           `json:"movable"` // the number that keep older code or variables unless they are moved
	Staying []StayingRuns `json:"staying"` // those that cannot move
}

// StayingRuns counts the runs that cannot move for one kind of reason.
type StayingRuns struct {
	// Code is workflow_missing, arguments_mismatch, caller_version or same_version. For
	// started runs, it may also be function_missing, arguments_unchecked, once_changed, checkpoint
	// or has_calls.
	Code   string `json:"code"`
	Reason string `json:"reason"` // the explanation for runId
	Count  int    `json:"count"`
	RunID  string `json:"runId"` // one of them
}

// Resumed names the schedules and triggers that earlier code had removed, and that a version declares
// again. They keep their history, state and paused status.
type Resumed struct {
	Schedules []string `json:"schedules"`
	Triggers  []string `json:"triggers"`
}

// Deployment is code that the mesh distributes to the nodes of a workspace.
type Deployment struct {
	Version int      `json:"version"` // current version, which new runs use
	Modules []string `json:"modules"` // modules that new runs load from this deployment
	// TakenOver indicates that new runs load a module of its current version from another
	// deployment.
	TakenOver bool                `json:"takenOver,omitempty"`
	Versions  []DeploymentVersion `json:"versions"` // retained versions, newest first
	Script    bool                `json:"script"`   // a single file that was uploaded only to be run
	// Nodes maps the name of each live node that serves the workspace to "" if the node serves the
	// current version, or else to the reason why it does not.
	Nodes map[string]string `json:"nodes"`
	// Workers is like Nodes, for the workers that run deployed code. It is also "" for a worker that
	// has had no work for the deployment, and so has not installed it.
	Workers map[string]string `json:"workers,omitempty"`
	// Unmet lists the requirements of the current version's targets that no node meets, one message
	// each. Executions of these targets wait.
	Unmet []string `json:"unmet"`
	// MissingSecrets lists the secrets that the current version declares, but that are not set.
	MissingSecrets []MissingSecret `json:"missingSecrets,omitempty"`
	// Started is set while runs remain on the versions that the newest rollback has passed.
	Started *StartedRuns `json:"started,omitempty"`
}

// DeploymentVersion is one version of a deployment.
type DeploymentVersion struct {
	Version     int             `json:"version"`
	Bundle      string          `json:"bundle"` // GET /blobs/KEY returns the bundle
	Size        int64           `json:"size"`   // size of the bundle in bytes
	Modules     []string        `json:"modules"`
	Environment json.RawMessage `json:"environment"` // as provided; null = each node uses its own
	CreatedAt   int64           `json:"createdAt"`
	CreatedBy   *string         `json:"createdBy"`
	From        *int            `json:"from"`             // the older version that this one rolled back to
	Executions  int             `json:"executions"`       // number of unfinished executions that use this version
	Repair      bool            `json:"repair,omitempty"` // created by 'coflux fix'
	Git         *GitCommit      `json:"git,omitempty"`    // the commit that it was deployed from, if any
	// Settings are the variables, alerts and limits that the version declares.
	Settings *ProjectSettings `json:"settings,omitempty"`
	// ImportErrors has the reasons why nodes and workers cannot import an old version that queued
	// executions need, by their names.
	ImportErrors map[string]string `json:"importErrors,omitempty"`
}

// DeploymentCode identifies the code of a deployment that nodes import.
type DeploymentCode struct {
	Deployment, Bundle string
	Imports            []string
	// Environment is as in state.DeployedVersion.
	Environment []byte
	// Variables is set for a trial import that needs other variables than the workspace has now.
	Variables map[string]string
}

// DeploymentHost is a node that serves deployments. ImportError is the error from importing the
// requested code, if any.
type DeploymentHost struct {
	ID, Name, ImportError string
	Python                string // the release of its interpreter, such as 3.12
	Slots                 int
	IsSuspect             bool // it has not responded for a few seconds
	OnDemand              bool // it imports the code only when it has work for it
}

// DeployRequest is the body of POST /api/deploy.
type DeployRequest struct {
	WorkspaceID string          `json:"workspaceId" check:"text"`
	Name        string          `json:"name" check:"deployment"` // letters, digits, dots, _ and -, at most 63 characters
	Bundle      string          `json:"bundle" check:"text"`     // key of the blob with the code: a zstd-compressed tar whose paths are the module paths
	Modules     []string        `json:"modules"`                 // modules to import; may be empty if there is an environment, for sent code to use
	Expects     int             `json:"expects,omitempty"`       // the version that you expect to be current, 0 for none; if it is not, nothing changes
	Environment json.RawMessage `json:"environment,omitempty"`   // how to build the Python environment; if omitted, each node uses its own
	Replace     bool            `json:"replace,omitempty"`       // for new runs, take over modules that another deployment serves, or that a node serves outside any deployment
	Script      bool            `json:"script,omitempty"`        // a single file uploaded only to be run: its schedules do not start, and it is removed when the workspace has 100 deployments
	Repair      bool            `json:"repair,omitempty"`        // the code is a repair that the project may lack; 'coflux deploy' asks before undoing it
	Git         *GitCommit      `json:"git,omitempty"`           // the commit that the code is from
	// Edition is ignored. Clients of version 0.7.0 send it.
	Edition string `json:"edition,omitempty"`
	// NeedsDefaults is read only by nodes of version 0.7.0, which need it to give the code the current
	// defaults.
	NeedsDefaults bool `json:"needsDefaults,omitempty"`
	// ChangeKeys names the functions, as MODULE/NAME, whose once= option may change, although their
	// recorded effects can then repeat. Other such changes are refused with keys_changed.
	ChangeKeys []string `json:"changeKeys,omitempty"`
	// Settings replaces the variables, alerts and limits that the deployment declares. Without it, it
	// declares none. A name that is set otherwise is refused with setting_conflict.
	Settings *ProjectSettings `json:"settings,omitempty"`
	RenameOptions
	Idempotent
}

// RenameOptions controls what happens if a trigger in the new version may have been renamed. One that
// clearly is keeps its state.
type RenameOptions struct {
	ConfirmRenames bool `json:"confirmRenames,omitempty"` // if a trigger appears renamed, refuse with trigger_renamed; the details map new names to old ones
	CarryOver      bool `json:"carryOver,omitempty"`      // if a trigger appears renamed, carry over the old trigger's state and paused status
}

// RollbackRequest is the body of POST /api/rollback.
type RollbackRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"deployment"`
	Version     int    `json:"version,omitempty"`    // version to roll back to; defaults to the newest one whose code differs from the current version
	Expects     int    `json:"expects,omitempty"`    // optional; the version that you expect to be current
	KeepQueued  bool   `json:"keepQueued,omitempty"` // leave the runs that have not started on their version
	// MoveStarted gives the restored code to the runs that have started, as POST /api/move_started does. It
	// defaults to true, unless keepQueued is set.
	MoveStarted *bool `json:"moveStarted,omitempty"`
	// ChangeKeys names the functions, as MODULE/NAME, whose once= option may change, although their
	// recorded effects can then repeat. Other such changes are refused with keys_changed.
	ChangeKeys []string `json:"changeKeys,omitempty"`
	// ChangeVariables lets the rollback restore the variables that the older version declares. Otherwise,
	// one that would change any is refused with variables_changed.
	ChangeVariables bool `json:"changeVariables,omitempty"`
	RenameOptions   `check:"deferred"`
	Idempotent
}

// RemoveDeploymentRequest is the body of POST /api/remove_deployment.
type RemoveDeploymentRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"deployment"`
	Idempotent
}
