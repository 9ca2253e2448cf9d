package apitype

import "encoding/json"

// StepObservations holds the observations that a step of a durable run has recorded. The step
// replays them when it resumes.
type StepObservations struct {
	Observations []Observation `json:"observations"` // oldest first
	// HandledFailure is set if the step made calls after a failure that a rerun would discard. It
	// describes which step failed, and what was called afterward.
	HandledFailure string `json:"handledFailure,omitempty"`
	Strict         bool   `json:"strict"` // the run keeps such failures by default
	// FailureReplaced is set if no rerun keeps that failure, because its step was rerun or repaired.
	FailureReplaced bool `json:"failureReplaced,omitempty"`
	// RepeatedCall is a warning if a rerun would repeat a call with restart=False or once= that may
	// have had its effect, or a call that a later step has replaced.
	RepeatedCall string `json:"repeatedCall,omitempty"`
	// UnknownOutcome is set for step 1 if a bulk retry skips the run, because it or a workflow that it
	// has called has an unknown outcome.
	UnknownOutcome bool `json:"unknownOutcome,omitempty"`
	// OldResults describes the results of earlier versions that a rerun would reuse, and how to recompute them.
	OldResults string `json:"oldResults,omitempty"`
}

// Observation is one record of StepObservations.
type Observation struct {
	// Kind is winner, loser, empty, failure, uncaught, result, timer, now, sleep, deadline, call,
	// done or site.
	Kind string `json:"kind"`
	// Subject is the handle or timer that was observed, or the length of a sleep in milliseconds.
	Subject string `json:"subject,omitempty"`
	At      int64  `json:"at,omitempty"`    // what now() returned, when a sleep started, or a deadline, ms
	Count   int64  `json:"count,omitempty"` // number of consecutive empty polls or timers
}

// Repaired identifies the attempts that a repair started.
type Repaired struct {
	ExecutionID string `json:"executionId"`       // the first new attempt
	GoesOn      string `json:"goesOn"`            // the outermost run that resumes with a new attempt of its workflow; empty if there is none
	Warning     string `json:"warning,omitempty"` // why the new attempts use older code than the node's files
}

// Repair describes the changes that a user made in an attempt.
type Repair struct {
	HandedIn  bool   `json:"handedIn,omitempty"`  // the result was provided manually
	Arguments []int  `json:"arguments,omitempty"` // 1-based positions of the replaced arguments
	Before    string `json:"before,omitempty"`    // short preview of their previous values
	Texts     []int  `json:"texts,omitempty"`     // positions of the arguments that were previously strings
	Note      string `json:"note,omitempty"`
}

// FunctionTypes describes what the current code of a step takes and returns.
type FunctionTypes struct {
	Parameters []Parameter `json:"parameters"`
	// Result is a JSON Schema for a provided result, which may also be null. Without it, any value is accepted.
	Result json.RawMessage `json:"result,omitempty"`
}

// StepValues holds the values that a step needs to run on another machine.
type StepValues struct {
	Module    string       `json:"module"`
	Target    string       `json:"target"`
	Arguments []ExactValue `json:"arguments"`
	Signature string       `json:"signature,omitempty"` // the parameters for which the arguments were given, such as (ref,cents=)
	Outside   bool         `json:"outside"`             // the arguments are external (supplied by a user), so annotations determine their types
	Items     int          `json:"items"`               // number of calls, if the step is a batch
	// ScheduledAt is the time for which the run was scheduled, in ms, and Zone is its time zone.
	ScheduledAt int64  `json:"scheduledAt"`
	Zone        string `json:"zone"`
	// Calls lists the step's successful calls. Results holds the values of the executions that any
	// of the values refer to, by id.
	Calls   []FinishedCall        `json:"calls"`
	Results map[string]ExactValue `json:"results"`
	// State holds the values that the run has read from state variables, by name.
	State map[string]StateRead `json:"state,omitempty"`
	Cut   bool                 `json:"cut"` // the lists are truncated
	// HashSeed is the PYTHONHASHSEED of the mesh, unless the environment of a node sets one.
	HashSeed int64 `json:"hashSeed,omitempty"`
	// Batches lists the finished batches of the step's maps, or the step itself if it is a batch.
	// Their arguments are the items and the settings of the batch.
	Batches []FinishedCall `json:"batches"`
	// Events lists the outcomes of the step's event waits, in order.
	Events []RecordedEvent `json:"events,omitempty"`
}

// FinishedCall is a call with its result.
type FinishedCall struct {
	Module    string       `json:"module"`
	Target    string       `json:"target"`
	Arguments []ExactValue `json:"arguments"`
	Result    ExactValue   `json:"result"`
}

// ExactValue is a value with everything that Python needs to reconstruct it.
type ExactValue struct {
	Value  json.RawMessage `json:"value"`            // as in the run document
	Exact  string          `json:"exact,omitempty"`  // a base64-encoded pickle
	Masked bool            `json:"masked,omitempty"` // a secret in the value was replaced with ***
}

// RepairRequest repairs a step. With neither Arguments nor Result, the step continues with the
// current code.
type RepairRequest struct {
	Step      string            `json:"stepId" check:"text,200"`
	Arguments map[string]string `json:"arguments,omitempty"` // JSON-encoded replacement arguments, by 1-based position in the step, or by name
	Result    string            `json:"result,omitempty"`    // JSON-encoded result to use instead of running the step
	Note      string            `json:"note,omitempty"`      // reason for the repair, shown with the run
	Alone     bool              `json:"alone,omitempty"`     // repair only this step: do not rerun the workflow, even if it has failed
	Repeat    bool              `json:"repeat,omitempty"`    // allow successful steps to be rerun
	Check     bool              `json:"check,omitempty"`     // dry run: change nothing, but return the same errors
	// ResultValue replaces Result. It is a Python value as the Python client encodes arguments.
	ResultValue string `json:"resultValue,omitempty"`
}

// RepairStepRequest is the body of POST /api/repair_step.
type RepairStepRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	RepairRequest
	Idempotent
}
