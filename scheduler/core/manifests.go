package core

import "github.com/coflux-mesh/coflux/consensus/state"

// ModuleManifest lists the workflows of one module.
type ModuleManifest struct {
	Module    string
	Workflows []WorkflowDefinition
}

// WorkflowDefinition describes one workflow. Definition is the JSON object that the UI shows, and
// Options are the options it contains.
type WorkflowDefinition struct {
	Name       string
	Definition []byte
	Options    state.Options
	// Schedule is the schedule declared in the code, without its module and target, or nil.
	Schedule *state.Plan `codec:",omitempty"`
	// Schedules is set instead if the code declares a list.
	Schedules []ListedSchedule `codec:",omitempty"`
	// Trigger is the trigger declared in the code, or nil.
	Trigger *state.Source `codec:",omitempty"`
	// Watch holds the alert settings declared in the code, or nil.
	Watch *state.AlertSettings `codec:",omitempty"`
	// CeleryQueue and QueueLimits are as in state.Workflow.
	CeleryQueue string                `codec:",omitempty"`
	QueueLimits []state.DeclaredLimit `codec:",omitempty"`
}

// ListedSchedule is an entry in the list of schedules that a workflow declares.
type ListedSchedule struct {
	Name string     // optional
	Plan state.Plan // without its module and target
}

// Registration describes who registers modules, and how.
type Registration struct {
	// Node is the ID of the node or worker, or "" for a user.
	Node string
	// Paused makes new schedules and triggers start out paused.
	Paused bool
	// ConfirmRenames and CarryOver are as in Deploy.
	ConfirmRenames, CarryOver bool
}
