package apitype

// UnknownEffects lists the keys of once= and the steps with restart=False that may or may not have had
// their effects, whatever the status of their runs.
type UnknownEffects struct {
	Effects []UnknownEffect `json:"effects"` // the oldest ones, up to the limit of the query
	Total   int             `json:"total"`
	// InFailedRuns is how many of all belong to a run that is an open failure itself, or has unhandled
	// failures.
	InFailedRuns int `json:"inFailedRuns"`
}

// UnknownEffect is a call with an unknown outcome.
type UnknownEffect struct {
	Key    string `json:"key,omitempty"` // absent for a step with restart=False
	Target string `json:"target"`
	StepID string `json:"stepId,omitempty"`
	Items  int    `json:"items,omitempty"` // the size of the step, if it is a batch of a map
	At     int64  `json:"at"`              // when the outcome became unknown, ms
	// Conflict is set if a late result has made the outcome known, and contradicts the decision of a user.
	Conflict string `json:"conflict,omitempty"`
	// Workflow, as module/name, and RunStatus are absent if the workspace does not have the run, which
	// a key outlives.
	Workflow  string `json:"workflow,omitempty"`
	RunStatus string `json:"runStatus,omitempty"`
	// StoppedRunID is set in RunUnknownEffects if that run has stopped at the key of another run's step.
	StoppedRunID string `json:"stoppedRunId,omitempty"`
	// Remedies are alternatives. Each removes the entry, and all but a dismissal continue a failed run.
	Remedies []Remedy `json:"remedies"`
}

// Remedy is a command, and the case in which to run it.
type Remedy struct {
	When    string `json:"when"`    // such as "if it had its effect"
	Command string `json:"command"` // VALUE stands for the result of the call
}

// DismissOutcomeRequest is the body of POST /api/dismiss_outcome.
type DismissOutcomeRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	StepID      string `json:"stepId"` // a step with restart=False
}

// ResolveOutcomeRequest is the body of POST /api/resolve_outcome.
type ResolveOutcomeRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	StepID      string `json:"stepId"`
	// Pass either Result, the JSON of what the call would have returned, or NoEffect.
	Result   string `json:"result,omitempty"`
	NoEffect bool   `json:"noEffect,omitempty"`
	// At is that of the UnknownEffect. If it is set, the request does not apply to a later attempt.
	At int64 `json:"at,omitempty"`
	// RunID continues instead of the step's own run. It must have stopped at the same key.
	RunID  string `json:"runId,omitempty"`
	Note   string `json:"note,omitempty"`
	Repeat bool   `json:"repeat,omitempty"` // continue even if successful steps would run again
	Idempotent
}

// ResolvedOutcome is the response to POST /api/resolve_outcome.
type ResolvedOutcome struct {
	RunID  string `json:"runId,omitempty"`  // the outermost run that continues
	Reason string `json:"reason,omitempty"` // otherwise, why the run does not
}

// RunUnknownEffects lists the unknown outcomes of a run and of the runs that it has called, and those
// of other runs at whose keys it has stopped.
type RunUnknownEffects struct {
	Effects []UnknownEffect `json:"effects"`
}
