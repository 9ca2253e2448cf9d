package apitype

// DiskSizes is the disk space that one copy of some finished runs uses. Content that several runs
// share counts for the newest of them.
type DiskSizes struct {
	Runs        int   `json:"runs"`
	Bytes       int64 `json:"bytes"`       // the sum of the next four fields
	ValueBytes  int64 `json:"valueBytes"`  // arguments, results, checkpoints and stream items
	FileBytes   int64 `json:"fileBytes"`   // files and assets
	LogBytes    int64 `json:"logBytes"`    // logs and metrics
	RecordBytes int64 `json:"recordBytes"` // archive files, which include small values
}

// DiskUsage is the disk usage of the whole mesh, with details for the caller's workspaces.
type DiskUsage struct {
	DiskSizes
	KeepDisk int64 `json:"keepDisk"` // the limit on bytes, or 0 for none
	// InUseBytes is what unfinished runs, states and queued events need. It does not count toward the
	// limit.
	InUseBytes int64 `json:"inUseBytes"`
	// UploadedFileBytes is the size of the files that no run keeps, and that stay for a day after their
	// upload.
	UploadedFileBytes int64 `json:"uploadedFileBytes"`
	// UploadedValueBytes is the size of the values that no run keeps, and that stay for two hours after
	// their upload. It is measured on the leader's disk, at least every ten minutes.
	UploadedValueBytes int64                 `json:"uploadedValueBytes"`
	Workspaces         []*WorkspaceDiskUsage `json:"workspaces"`      // largest first
	LargestRuns        []RunDiskUsage        `json:"largestRuns"`     // largest first
	Delay              string                `json:"delay,omitempty"` // why space is currently freed late
}

// WorkspaceDiskUsage is the disk usage of a workspace's finished runs.
type WorkspaceDiskUsage struct {
	WorkspaceID string `json:"workspaceId"`
	Name        string `json:"name"`
	DiskSizes
	Workflows []*WorkflowDiskUsage `json:"workflows"` // largest first
}

// WorkflowDiskUsage is the disk usage of a workflow's finished runs.
type WorkflowDiskUsage struct {
	Workflow string `json:"workflow"` // MODULE/TARGET, or empty for cached results whose runs were removed
	DiskSizes
}

// RunDiskUsage is the disk usage of one run.
type RunDiskUsage struct {
	RunID       string `json:"runId"`
	WorkspaceID string `json:"workspaceId"`
	Workspace   string `json:"workspace"` // its name
	Workflow    string `json:"workflow"`  // MODULE/TARGET
	Bytes       int64  `json:"bytes"`
	FinishedAt  int64  `json:"finishedAt,omitempty"` // absent while it is in use
	InUse       bool   `json:"inUse,omitempty"`      // it is unfinished or still needed, so it cannot be removed
}

// RetentionPreview describes what a change of the limits would remove now.
type RetentionPreview struct {
	Bytes        int64 `json:"bytes"` // what finished runs use now
	FreedBytes   int64 `json:"freedBytes"`
	ExpiredRuns  int   `json:"expiredRuns"`            // runs that lose their large values
	ExpiredUntil int64 `json:"expiredUntil,omitempty"` // when the newest of them finished
	DeletedRuns  int   `json:"deletedRuns"`            // runs that are deleted
	DeletedUntil int64 `json:"deletedUntil,omitempty"` // when the newest of them finished
	// OpenFailures is the number of deleted runs that are open failures. It is absent if the leader
	// runs version 0.6, which previews only keepDisk and keepValuesMs.
	OpenFailures *int `json:"openFailures,omitempty"`
	// OverriddenRuns is the number of runs that the disk limit deletes despite their workflows' own limits.
	OverriddenRuns int `json:"overriddenRuns,omitempty"`
}

// MaxDeletedRuns is the maximum number of runs in a DeleteRunsRequest.
const MaxDeletedRuns = 1000

// DeleteRunsRequest is the body of POST /api/delete_runs.
type DeleteRunsRequest struct {
	WorkspaceID string   `json:"workspaceId" check:"text"`
	RunIDs      []string `json:"runIds"`           // at most 1,000
	DryRun      bool     `json:"dryRun,omitempty"` // respond without deleting anything
}

// DeletedRuns is the response to POST /api/delete_runs.
type DeletedRuns struct {
	Deleted           []string          `json:"deleted"`           // including runs that were deleted before
	Failed            map[string]string `json:"failed"`            // why the other runs stay, by ID
	FreedBytes        int64             `json:"freedBytes"`        // without content that other runs share
	UploadedFileBytes int64             `json:"uploadedFileBytes"` // freed a day after the upload, or by release_uploads
	Called            []string          `json:"called"`            // the remaining runs that the deleted ones have called
	Dependents        int               `json:"dependents"`        // the number of remaining runs that refer to deleted results
	Delay             string            `json:"delay,omitempty"`   // why space is currently freed late
	// Unknown lists the IDs in Deleted whose runs were deleted long ago, or have never existed.
	Unknown []string `json:"unknown,omitempty"`
}

// ExpiredKey is the blob key of a value that retention has removed. Downloading it fails with an
// error that says so.
const ExpiredKey = "6578706972656400000000000000000000000000000000000000000000000000"
