package apitype

// ResumeRequest is the body of POST /api/resume.
type ResumeRequest struct {
	// HoldNewKeys also holds the once= calls of new runs, until /api/release_once_keys ends the hold.
	HoldNewKeys bool `json:"holdNewKeys,omitempty"`
}

// OnceGapsQuery is the query of GET /api/once_gaps.
type OnceGapsQuery struct {
	Limit int64 `json:"limit,omitempty" range:"0,1000000"` // the number of runs to list for each workspace; by default, all
	ReadQuery
}

// OnceGaps is the response of GET /api/once_gaps.
type OnceGaps struct {
	Gaps []OnceGap `json:"onceGaps"`
}

// OnceGap describes a workspace that may lack keys of once=, because of a restore or recovery.
type OnceGap struct {
	WorkspaceID string `json:"workspaceId"`
	Workspace   string `json:"workspace"` // name
	Project     string `json:"project"`
	Since       int64  `json:"since"` // from when keys may be missing, ms
	// UsesOnce is false if nothing shows that the workspace uses once=.
	UsesOnce     bool `json:"usesOnce"`
	HoldsNewKeys bool `json:"holdsNewKeys"` // the calls of new runs are held too
	HeldCalls    int  `json:"heldCalls"`    // the number of calls that are waiting
	// Runs lists the runs that were unfinished at the time of the restored state, oldest first, until
	// they are archived.
	Runs      []OnceGapRun `json:"runs"`
	TotalRuns int          `json:"totalRuns"` // their number, if the list were complete
}

// OnceGapRun is a run that may have had effects that the mesh has no record of.
type OnceGapRun struct {
	RunID     string `json:"runId"`
	Module    string `json:"module"`
	Target    string `json:"target"`
	CreatedAt int64  `json:"createdAt"` // ms
}

// ReleaseOnceKeysRequest is the body of POST /api/release_once_keys.
type ReleaseOnceKeysRequest struct {
	WorkspaceID string   `json:"workspaceId" check:"text"`
	Keys        []string `json:"keys,omitempty"` // at most 500; a key may be released before its call is held
	All         bool     `json:"all,omitempty"`  // instead of keys: release all calls, and hold no more
}

// ReleasedOnceKeys is the response of POST /api/release_once_keys.
type ReleasedOnceKeys struct {
	Calls int `json:"calls"` // the number of calls that were waiting
}

// OnceReleaseBatchSize is the maximum length of ReleaseOnceKeysRequest.Keys.
const OnceReleaseBatchSize = 500
