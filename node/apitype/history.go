package apitype

// Keep is the retention policy for finished runs: a maximum age, and a maximum number and size per
// workspace.
type Keep struct {
	KeepMs    int64 `json:"keepMs"`
	KeepRuns  int64 `json:"keepRuns"`
	KeepBytes int64 `json:"keepBytes"`
}

// History says how much is archived of a project's finished runs.
type History struct {
	ArchiveAfterMs int64 `json:"archiveAfterMs"`
	// PackAfterMs is the former name of ArchiveAfterMs. Client.History in package client sets both.
	PackAfterMs int64 `json:"-"`
	Keep
	// Values are kept of archived executions for their cache keys, in the whole mesh.
	Values     int                         `json:"values"`
	Workspaces map[string]*WorkspaceRecord `json:"workspaces"` // by id
}

// WorkspaceRecord says how much is archived of a workspace.
type WorkspaceRecord struct {
	Name    string `json:"name"`
	Packs   int    `json:"packs"`   // files with archived runs
	Runs    int    `json:"runs"`    // that are archived
	Removed int    `json:"removed"` // runs that are not kept any more
	Bytes   int64  `json:"bytes"`   // of the files, each copy
	Oldest  *int64 `json:"oldest"`  // when the oldest run was created
	Keep
	// Workflows are those with bounds of their own, by module/target.
	Workflows map[string]*WorkflowKeep `json:"workflows"`
}

// WorkflowKeep is the retention policy of one workflow.
type WorkflowKeep struct {
	KeepMs   *int64 `json:"keepMs"`   // null where the workspace's bound holds
	KeepRuns *int64 `json:"keepRuns"` // likewise
}

// SetHistoryRequest is the body of POST /api/set_history.
type SetHistoryRequest struct {
	WorkspaceID    string `json:"workspaceId,omitempty" check:"text"`  // if it is left out: what holds for all workspaces without a setting of their own
	Workflow       string `json:"workflow,omitempty" check:"text,200"` // MODULE/TARGET: only keepMs and keepRuns, and only for this workflow of the workspace
	ArchiveAfterMs *int64 `json:"archiveAfterMs,omitempty"`            // archive finished runs after so many ms; always of the whole mesh
	KeepMs         *int64 `json:"keepMs,omitempty"`                    // remove runs so many ms after their end
	KeepRuns       *int64 `json:"keepRuns,omitempty"`                  // keep the newest so many runs
	KeepBytes      *int64 `json:"keepBytes,omitempty"`                 // keep the newest runs that take so many bytes together
}
