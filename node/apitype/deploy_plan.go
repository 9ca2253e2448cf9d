package apitype

import "encoding/json"

// PlanDeployRequest is the body of POST /api/plan_deploy. The bundle and the packages need not be stored.
type PlanDeployRequest struct {
	DeployRequest
	// Imported describes the tasks and workflows that the client has found in the modules. Its format is
	// that of 'coflux deploy --dry-run' of the same release.
	Imported json.RawMessage `json:"imported"`
}

// DeployPlan describes what a deploy would do.
type DeployPlan struct {
	CodePlan
	Schedules *ScheduleChanges `json:"schedules,omitempty"`
	Triggers  *TriggerChanges  `json:"triggers,omitempty"`
	// Automation has the lines that the deploy would print about schedules and triggers.
	Automation []string        `json:"automation"`
	Settings   []SettingChange `json:"settings"`
	Queued     *QueuedRuns     `json:"queued,omitempty"`
	// WaitingRuns counts the unfinished runs of the changed and removed workflows, by workflow.
	WaitingRuns map[string]int `json:"waitingRuns"`
	// Drift lists what has been changed by hand, and stays so after the deploy.
	Drift []string `json:"drift"`
}

// CodePlan compares new code with the code that a workspace serves. Functions are named MODULE/NAME.
type CodePlan struct {
	Workflows FunctionChanges `json:"workflows"`
	Tasks     FunctionChanges `json:"tasks"`
	// Callers lists, for the changed functions, the other projects that have a stub for them.
	Callers map[string][]string `json:"callers,omitempty"`
	// Recomputed lists the cached tasks and workflows whose results the new code would not reuse.
	Recomputed []string `json:"recomputed"`
	// Problems lists what would fail after the deploy, and what it would ask about.
	Problems []string `json:"problems"`
	Warnings []string `json:"warnings"`
}

// FunctionChanges lists the tasks or workflows that differ between two versions.
type FunctionChanges struct {
	Added   []string `json:"added"`
	Removed []string `json:"removed"`
	Changed []string `json:"changed"` // in their options, their code, or that of anything that they use
	// Uncompared lists those whose source is unknown, or too large to compare. They may have changed.
	Uncompared []string `json:"uncompared,omitempty"`
}

// ScheduleChanges lists, by name, the schedules of a workspace that a deployment has changed.
type ScheduleChanges struct {
	Added   []string `json:"added"` // including the resumed ones
	Removed []string `json:"removed"`
	Changed []string `json:"changed"` // schedules whose times or arguments have changed
}

// TriggerChanges lists, by name, the triggers of a workspace that a deployment has changed.
type TriggerChanges struct {
	Added   []string          `json:"added"` // including the resumed ones
	Removed []string          `json:"removed"`
	Changed []string          `json:"changed"` // triggers whose watched source has changed
	Renamed map[string]string `json:"renamed"` // new name to old name
}
