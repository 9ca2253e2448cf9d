package core

import "github.com/coflux-mesh/coflux/consensus/state"

// Hooks are the only calls from a lower package of the scheduler to a higher one. Each runs in the
// transaction of its caller. None may be nil.
type Hooks struct {
	// BeginPeriod is called once a run and its root step are written. It may write the run again.
	BeginPeriod func(*Decision, *state.Run)
	// EndPeriod, FireTriggers and KeepVersion are called in this order when an execution ends without a
	// next attempt.
	EndPeriod, FireTriggers, KeepVersion func(*Decision, *state.Execution)
	// TriggeredRun returns what a trigger would start for a period, and the zone of its time. The request is
	// nil if no trigger starts the period, or if it still waits for an upstream workflow.
	TriggeredRun func(*Decision, *state.Period) (r *SubmitRun, period *state.RunPeriod, zone string, err error)
	// RecordScheduledRun is called once the period of a finished run is written.
	RecordScheduledRun func(*Decision, *state.Run, *state.Period)
	// ReplaceFailedRun is called when another run than a failed one has ended for its period.
	ReplaceFailedRun func(d *Decision, failed string, p *state.Period)
	// FollowMove is called before a new attempt is written, and may change its code.
	FollowMove func(*Decision, *state.Execution)
	// ReopenBackfill is called before the workflow of a scheduled run gets another attempt.
	ReopenBackfill func(*Decision, *state.Run)
	// AdmitWorker is called before a session opens on a node, and may refuse it.
	AdmitWorker func(d *Decision, node, workspace string) error
	// RecordWorkerEnd is called before a session is marked as lost.
	RecordWorkerEnd func(d *Decision, s *state.Session, reason string)
	// AcceptLateResult is called with the value of an attempt that must not repeat, and has been given up.
	// The value is nil if the attempt was killed before it could have an effect.
	AcceptLateResult func(d *Decision, e *state.Execution, value *state.Value) error
	// ContinueIfResolved is called when a workflow has stopped at an unknown outcome, which a late result
	// may have resolved since its agent learned of it.
	ContinueIfResolved func(d *Decision, root *state.Execution) error
	// DeclareAlerts is called when the newest version of a module is registered.
	DeclareAlerts func(d *Decision, workspace string, m ModuleManifest)
	// ApplyProjectAlerts is called when the settings that a workspace's deployments declare have changed.
	ApplyProjectAlerts func(d *Decision, workspace string) error
	// DiscardsHandledFailure and Compensated read the history of the workflow that owns a once= key.
	// The first decides whether another call may resume it, and the second whether that gets a warning.
	DiscardsHandledFailure, Compensated func(*state.View, *state.Execution) bool
}
