package apitype

import "encoding/json"

// StepObservations are what a step of a durable run has observed, and replays when it resumes.
type StepObservations struct {
	Observations []Observation `json:"observations"` // oldest first
	// HandledFailure is set if the step made calls after a failure that a rerun would forget. It
	// says which step has failed, and what was called afterwards.
	HandledFailure string `json:"handledFailure,omitempty"`
	Strict         bool   `json:"strict"` // the run keeps such failures by default
}

// Observation is one record of StepObservations.
type Observation struct {
	// Kind is winner, loser, empty, failure, uncaught, result, timer, now, sleep, call, done or
	// site.
	Kind string `json:"kind"`
	// Subject is the handle or timer that was observed, or the length of a sleep in milliseconds.
	Subject string `json:"subject,omitempty"`
	At      int64  `json:"at,omitempty"`    // what now() returned, or when a sleep began, ms
	Count   int64  `json:"count,omitempty"` // of empty polls or timers in a row
}

// Repaired is what a repair has started.
type Repaired struct {
	ExecutionID string `json:"executionId"` // the first new attempt
	GoesOn      string `json:"goesOn"`      // the outermost run whose workflow has a new attempt; empty if there is none
}

// Repair is what a person has done in an attempt.
type Repair struct {
	HandedIn  bool   `json:"handedIn,omitempty"`  // its result was given by hand
	Arguments []int  `json:"arguments,omitempty"` // the positions of those that were replaced, from 1
	Before    string `json:"before,omitempty"`    // what they were before, in short
	Texts     []int  `json:"texts,omitempty"`     // the positions of those that were texts before
	Note      string `json:"note,omitempty"`
}

// StepValues is what a step needs to run on another machine.
type StepValues struct {
	Module    string       `json:"module"`
	Target    string       `json:"target"`
	Arguments []ExactValue `json:"arguments"`
	Outside   bool         `json:"outside"` // people gave the arguments, so annotations say what they become
	Items     int          `json:"items"`   // how many calls it makes, if it is a batch
	// ScheduledAt is the time for which its run was planned, ms, and Zone the time zone of that.
	ScheduledAt int64  `json:"scheduledAt"`
	Zone        string `json:"zone"`
	// Calls are those that it has made and that have succeeded, and Results the values of the
	// executions to which any of the values refers, by id.
	Calls   []FinishedCall        `json:"calls"`
	Results map[string]ExactValue `json:"results"`
	Cut     bool                  `json:"cut"` // there are more than these
	// HashSeed is the PYTHONHASHSEED of the mesh, unless the environment of a node sets one.
	HashSeed int64 `json:"hashSeed,omitempty"`
	// Batches are the finished batches of its maps, or the step itself if it is one. Their
	// arguments are the items and the settings of the batch. Older nodes leave the field out.
	Batches []FinishedCall `json:"batches"`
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
	Value  json.RawMessage `json:"value"`            // as in the document of a run
	Exact  string          `json:"exact,omitempty"`  // a pickle, base64
	Masked bool            `json:"masked,omitempty"` // it has *** in place of a secret
}

// RepairRequest repairs a step. With neither Arguments nor Result, the step continues with the
// current code.
type RepairRequest struct {
	Step      string            `json:"stepId" check:"text,200"`
	Arguments map[string]string `json:"arguments,omitempty"` // JSON texts that replace arguments, by their position from 1
	Result    string            `json:"result,omitempty"`    // a JSON text that is handed in instead of running the step
	Note      string            `json:"note,omitempty"`      // why; the run shows it
	Alone     bool              `json:"alone,omitempty"`     // the workflow is not run again, although it has failed
	Repeat    bool              `json:"repeat,omitempty"`    // steps that have succeeded may run again
	Check     bool              `json:"check,omitempty"`     // nothing is changed, but a refusal is the same
	// ResultValue replaces Result. It is a Python value as the Python client encodes arguments.
	ResultValue string `json:"resultValue,omitempty"`
}

// RepairStepRequest is the body of POST /api/repair_step.
type RepairStepRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	RepairRequest
	Idempotent
}
