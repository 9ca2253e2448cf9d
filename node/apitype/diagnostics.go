package apitype

// Diagnostics holds information about the health of the mesh that no other document provides.
type Diagnostics struct {
	Nodes []NodeDiagnostics `json:"nodes"`
	// KeepDisk is the limit on the bytes of finished runs, if there is one.
	KeepDisk int64 `json:"keepDisk,omitempty"`
	// KeepDiskUnset means that the limit was neither set nor turned off.
	KeepDiskUnset bool `json:"keepDiskUnset,omitempty"`
	// Stuck lists up to 20 runs that have waited for ten minutes for something that needs a user's
	// action, in the workspaces that the caller may see. It has one run for each task and cause.
	Stuck []StuckRun `json:"stuck"`
	// Stalled lists up to 20 schedules of each workspace that one unfinished run has blocked at
	// least three times. Quotas lists the quotas that are at least 80% used. Both are omitted if the
	// node is not ready, or too old.
	Stalled []StalledSchedule `json:"stalled,omitzero"`
	Quotas  []Quota           `json:"quotas,omitzero"`
	// Blocked lists up to 20 active schedules of each workspace that cannot start their runs.
	Blocked []BlockedSchedule `json:"blocked,omitempty"`
	// Gaps lists up to 20 schedules of each workspace that have missing times.
	Gaps []ScheduleGaps `json:"gaps,omitempty"`
	// Suspects lists up to 20 calls under which a node was lost for at least the second time in the
	// last 24 hours, newest first. It has one call for each task.
	Suspects []SuspectCall `json:"suspects,omitempty"`
	// DeployedTokens lists the live tokens in deployed code. It is omitted if the node is not ready, or
	// too old. UncheckedVersions is the number of versions that it does not cover yet.
	DeployedTokens    []DeployedToken `json:"deployedTokens,omitzero"`
	UncheckedVersions int             `json:"uncheckedVersions,omitempty"`
	// PoolProblems lists what keeps pools from providing workers.
	PoolProblems []PoolProblem `json:"poolProblems,omitempty"`
	// FullWorkers lists the workers that take no work because their disks are full.
	FullWorkers []FullWorker `json:"fullWorkers,omitempty"`
	// MissingSecrets lists the secrets that the current code declares, but that are not set.
	MissingSecrets []MissingSecret `json:"missingSecrets,omitempty"`
	// OldDefaults lists the deployments whose current version keeps the defaults of version 0.6.0.
	OldDefaults []OldDefaults `json:"oldDefaults,omitempty"`
	// OnceGaps lists the workspaces that may lack keys of once=, each with up to 20 runs.
	OnceGaps []OnceGap `json:"onceGaps,omitempty"`
	// Truncated has an entry for each list that is incomplete.
	Truncated []TruncatedList `json:"truncated,omitempty"`
}

// OldDefaults is a version of a deployment that keeps the defaults of version 0.6.0.
type OldDefaults struct {
	Workspace  string `json:"workspace"` // name
	Deployment string `json:"deployment"`
	Version    int    `json:"version"`
}

// FullWorker is a worker that lacks disk space.
type FullWorker struct {
	Workspace string `json:"workspace"` // name
	Name      string `json:"name"`
	Text      string `json:"text"` // names the directory and the space that it needs
}

// TruncatedList gives the full length of a list of problems.
type TruncatedList struct {
	List      string `json:"list"`                // stuck, stalled, blocked or suspects
	Workspace string `json:"workspace,omitempty"` // name; omitted for suspects
	Shown     int    `json:"shown"`
	Total     int    `json:"total"`
}

// DeployedToken is a token that grants access to the mesh, in a file of deployed code.
type DeployedToken struct {
	Workspace  string `json:"workspace"` // name
	Deployment string `json:"deployment"`
	Versions   []int  `json:"versions"`
	File       string `json:"file"`
	Kind       string `json:"kind"`              // api, join, admin or super
	TokenID    string `json:"tokenId,omitempty"` // for the kind api
}

// The kinds of a DeployedToken.
const (
	TokenKindAPI   = "api"
	TokenKindJoin  = "join"
	TokenKindAdmin = "admin"
	TokenKindSuper = "super"
)

// Collection describes what hinders the removal of old values.
type Collection struct {
	// Delay is why the space of removed values does not come back promptly.
	Delay string `json:"delay,omitempty"`
	// Unscanned and LostFiles each have up to 20 entries.
	Unscanned []UnscannedHolder `json:"unscanned,omitempty"`
	LostFiles []LostArchiveFile `json:"lostFiles,omitempty"`
	Omitted   int               `json:"omitted,omitempty"` // the number of further entries of both lists
}

// UnscannedHolder is a run, state, event or schedule with a value whose references are unknown.
type UnscannedHolder struct {
	Workspace   string `json:"workspace,omitempty"` // name; only for a run
	RunID       string `json:"runId,omitempty"`
	Text        string `json:"text"`
	WorkspaceID string `json:"workspaceId,omitempty"`
}

// LostArchiveFile is a file of archived runs that no node has.
type LostArchiveFile struct {
	Workspace   string   `json:"workspace"` // name
	Runs        int      `json:"runs"`
	RunIDs      []string `json:"runIds"` // up to 50 of them
	WorkspaceID string   `json:"workspaceId"`
}

// NodeDiagnostics is what a node reports about itself.
type NodeDiagnostics struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	// Error is set if the node did not respond. The other fields are then unknown.
	Error    string `json:"error,omitempty"`
	NotReady string `json:"notReady,omitempty"` // why the node cannot serve clients yet
	// ImportErrors maps modules that the node serves but can no longer import to their errors, for
	// example after a package was upgraded.
	ImportErrors map[string]string `json:"importErrors,omitempty"`
	// ImportWarnings describe top-level code of the served modules that is wrong for runs.
	ImportWarnings []string `json:"importWarnings,omitempty"`
	// CertificateExpires is when the certificate of --tls-cert expires, in ms. CertificateError is
	// set if that certificate cannot be loaded.
	CertificateExpires int64  `json:"certificateExpires,omitempty"`
	CertificateError   string `json:"certificateError,omitempty"`
	LastBackup         int64  `json:"lastBackup,omitempty"` // when the node last finished sending a backup, in ms
	Temporary          bool   `json:"temporary,omitempty"`  // the node runs with --temporary
	// Collection is set only by the leader.
	Collection *Collection `json:"collection,omitempty"`
	// Unenforced lists the guarantees that a development node, such as one on macOS, does not give.
	Unenforced []string `json:"unenforced,omitempty"`
}

// StuckRun is a run that cannot continue on its own.
type StuckRun struct {
	Workspace string `json:"workspace"` // name
	RunID     string `json:"runId"`
	Since     int64  `json:"since"` // ms
	Reason    string `json:"reason"`
}

// StalledSchedule is a schedule that starts no runs because one of its runs does not finish.
type StalledSchedule struct {
	Workspace string `json:"workspace"` // name
	Name      string `json:"name"`
	RunID     string `json:"runId"`
	Since     int64  `json:"since"` // when the run was created, in ms
	Text      string `json:"text"`  // a description, phrased to follow "the schedule"
}

// BlockedSchedule is a schedule whose arguments or calendar prevent further runs.
type BlockedSchedule struct {
	Workspace string `json:"workspace"` // name
	Name      string `json:"name"`
	Reason    string `json:"reason"`
}

// Quota is the usage of a limit that fills up over time.
type Quota struct {
	Workspace string `json:"workspace"` // name; empty for a quota of the whole mesh
	Kind      string `json:"kind"`      // such as events, states or deployments
	Used      int    `json:"used"`
	Limit     int    `json:"limit"`
	InBytes   bool   `json:"inBytes,omitempty"` // used and limit are sizes, not counts
	// Consumer has the largest share: an event key, the workflow or client that has set the states,
	// or the client that has deployed. It is omitted for anonymous clients.
	Consumer string `json:"consumer,omitempty"`
	IsPrefix bool   `json:"isPrefix,omitempty"` // the consumer is the start of several event keys
	Text     string `json:"text"`               // a description, phrased to follow "the workspace" or "the mesh"
	Remedy   string `json:"remedy,omitempty"`   // how to free or raise the quota
}

// DiskForecast predicts when a node's disk will be full.
type DiskForecast struct {
	BytesPerDay int64  `json:"bytesPerDay"` // the recent growth
	FullInMs    int64  `json:"fullInMs"`    // the time until only --disk-reserve is free
	Text        string `json:"text"`        // a description, phrased to follow "the disk"
}

// SuspectCall is a call that may have caused the failure of the nodes that ran it.
type SuspectCall struct {
	Workspace string   `json:"workspace"` // name
	RunID     string   `json:"runId"`
	StepID    string   `json:"stepId"`
	Module    string   `json:"module"`
	Target    string   `json:"target"`
	Nodes     []string `json:"nodes"`  // names, in the order of their loss
	LostAt    int64    `json:"lostAt"` // the time of the last loss, in ms
}

// Support holds the settings and recent logs of all nodes. Known kinds of credentials are masked.
type Support struct {
	Nodes []NodeSupport `json:"nodes"`
}

// NodeSupport is one node's part of Support.
type NodeSupport struct {
	ID       string            `json:"id"`
	Name     string            `json:"name"`
	Error    string            `json:"error,omitempty"`    // set if the node did not respond, or is too old to support the request
	Settings map[string]string `json:"settings,omitempty"` // by flag
	Log      string            `json:"log,omitempty"`      // the tail of the node's log since startup
}
