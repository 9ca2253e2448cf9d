package apitype

// CheckRunRequest is the body of POST /api/check_run.
type CheckRunRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	RunID       string `json:"runId" check:"text,200"`
	// Rerun checks a rerun even if the run has not finished. By default, such a run is checked as it
	// would continue after move_run.
	Rerun bool `json:"rerun,omitempty"`
	// KeepFailures is as in rerun_step, and applies only with rerun.
	KeepFailures *bool `json:"keepFailures,omitempty"`
	// OnlyChanged skips the replay unless different code has made successful calls. The status is then
	// "unknown".
	OnlyChanged bool `json:"onlyChanged,omitempty"`
}

// RunCheck describes how the current code compares with the calls that a run has recorded.
type RunCheck struct {
	RunID string `json:"runId"`
	// Status is "matches", "repeats" (a new call may repeat an earlier one), "differs" (a call was
	// added before an earlier one, or removed), "fails" (the workflow function raises) or "unknown".
	Status  string `json:"status"`
	Message string `json:"message,omitempty"`
	StepID  string `json:"stepId,omitempty"`  // the earlier call that the message refers to
	Node    string `json:"node,omitempty"`    // the name of the node that replayed the workflow
	Warning string `json:"warning,omitempty"` // why older code than the node's files was checked
}

// MoveRunRequest is the body of POST /api/move_run.
type MoveRunRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	RunID       string `json:"runId" check:"text,200"`
	Idempotent
}
