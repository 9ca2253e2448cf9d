package apitype

// Keep is the retention policy for finished runs: a maximum age, and a maximum number and size per
// workspace.
type Keep struct {
	KeepMs       int64 `json:"keepMs"`
	KeepRuns     int64 `json:"keepRuns"`
	KeepBytes    int64 `json:"keepBytes"`
	KeepValuesMs int64 `json:"keepValuesMs,omitempty"` // absent if large values stay as long as their runs
}

// History describes how many of a project's finished runs are archived.
type History struct {
	ArchiveAfterMs int64 `json:"archiveAfterMs"`
	KeepDisk       int64 `json:"keepDisk,omitempty"` // the limit on the bytes of all finished runs; absent if there is none
	Keep
	// Values is the number of values of archived executions that are kept for their cache keys, in
	// the whole mesh.
	Values     int                         `json:"values"`
	Workspaces map[string]*WorkspaceRecord `json:"workspaces"` // by id
}

// WorkspaceRecord describes the archived runs of a workspace.
type WorkspaceRecord struct {
	Name    string `json:"name"`
	Packs   int    `json:"packs"`   // files with archived runs
	Runs    int    `json:"runs"`    // number of archived runs
	Removed int    `json:"removed"` // runs that are no longer retained
	Bytes   int64  `json:"bytes"`   // size of the files, per copy
	Oldest  *int64 `json:"oldest"`  // when the oldest run was created
	Keep
	// HasOwnLimits is set unless all limits are those of the mesh.
	HasOwnLimits bool `json:"hasOwnLimits,omitempty"`
	// Workflows lists the workflows with their own retention limits, by module/target.
	Workflows map[string]*WorkflowKeep `json:"workflows"`
}

// WorkflowKeep is the retention policy of one workflow.
type WorkflowKeep struct {
	KeepMs       *int64 `json:"keepMs"`                 // null if the workspace's limit applies
	KeepRuns     *int64 `json:"keepRuns"`               // null if there is no own limit; the workspace's applies only without keepMs
	KeepValuesMs *int64 `json:"keepValuesMs,omitempty"` // absent if the workspace's limit applies, and 0 for no limit
}

// SetHistoryRequest is the body of POST /api/set_history.
type SetHistoryRequest struct {
	WorkspaceID    string `json:"workspaceId,omitempty" check:"text" filter:"true"`  // if omitted, the change applies to all workspaces without their own setting
	Workflow       string `json:"workflow,omitempty" check:"text,200" filter:"true"` // MODULE/TARGET: only keepMs, keepRuns and keepValuesMs, and only for this workflow of the workspace
	ArchiveAfterMs *int64 `json:"archiveAfterMs,omitempty"`                          // archive finished runs after this many ms; always applies to the whole mesh
	KeepMs         *int64 `json:"keepMs,omitempty"`                                  // remove runs this many ms after they end
	KeepRuns       *int64 `json:"keepRuns,omitempty"`                                // keep this many of the newest runs
	KeepBytes      *int64 `json:"keepBytes,omitempty"`                               // keep the newest runs, up to this many bytes of archive files, without larger values, files and logs
	KeepDisk       *int64 `json:"keepDisk,omitempty"`                                // limit the bytes of everything that finished runs keep, or 0 for no limit; always applies to the whole mesh
	KeepValuesMs   *int64 `json:"keepValuesMs,omitempty"`                            // remove large values this many ms after their runs end, or 0 to keep them
	// Clear removes the limits of the workflow, the workspace or the mesh that the request does not set,
	// except keepDisk.
	Clear bool `json:"clear,omitempty"`
}
