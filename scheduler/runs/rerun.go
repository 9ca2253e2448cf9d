package runs

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// RerunStep creates a new attempt of a step, regardless of the outcome of earlier ones. It may run
// in the workspace of the step's caller (of the run, for a root step) or in one that inherits from
// it. Unfinished attempts in the same workspace are cancelled first, with their descendants.
// Handles held by callers keep their existing outcome.
type RerunStep struct {
	// RequestID is a ULID. A duplicate request with the same ID returns the same attempt.
	RequestID       string
	Workspace, Step string
	// SameVersion reuses the deployed code of the latest attempt instead of the current version. It
	// skips attempts that a strict run has stopped.
	SameVersion bool `codec:",omitempty"`
	// KeepFailures specifies whether failures that a durable step has handled are replayed. If it
	// is nil, only a strict run replays them.
	KeepFailures *bool `codec:",omitempty"`
	// AcceptChanges lets a durable step make calls that differ from those of its earlier attempts.
	AcceptChanges bool `codec:",omitempty"`
	// Reuse lists earlier calls. Each gives its result to the next call at which a strict run would
	// stop.
	Reuse []string `codec:",omitempty"`
	// Accept lists the IDs of differences at which a strict run must no longer stop.
	Accept []string `codec:",omitempty"`
	// RepeatSteps allows the ID of a rollback in Accept, which recomputes its bad results. In Reuse, such an
	// ID keeps them.
	RepeatSteps bool `codec:",omitempty"`
	// Moved lists pairs of modules, as OLD=NEW. The calls of tasks that have moved between them match
	// their earlier calls.
	Moved []string `codec:",omitempty"`
}

func (r *RerunStep) Decide(d *core.Decision) (core.ExecutionResponse, error) {
	id, ok := state.ParseStepID(r.Step)
	if !ok {
		return core.ExecutionResponse{}, &core.Error{Code: core.CodeBadRequest,
			Message: strconv.Quote(r.Step) + " is not a valid step ID", Details: map[string]string{"stepId": "invalid"}}
	}
	if recorded, err := d.RecordedResponse(r.RequestID); recorded != "" || err != nil {
		return core.ExecutionResponse{RunID: id.Run, StepID: r.Step, ExecutionID: recorded}, err
	}
	if err := r.Check(d, id); err != nil {
		return core.ExecutionResponse{}, err
	}
	e, err := r.Start(d, id)
	if err != nil {
		return core.ExecutionResponse{}, err
	}
	d.RecordResponse(r.RequestID, e.ID().String())
	return core.ExecutionResponse{RunID: id.Run, StepID: r.Step, ExecutionID: e.ID().String(), Module: e.Module,
		Target: e.Target}, nil
}

func (r *RerunStep) forgetsFailures() bool { return r.KeepFailures != nil && !*r.KeepFailures }

// previous returns the attempt that the rerun follows in its workspace, or nil.
func (r *RerunStep) previous(d *core.Decision, latest *state.Execution) *state.Execution {
	for e := range query.EarlierAttempts(&d.View, &state.Execution{Run: latest.Run, Step: latest.Step, Attempt: latest.Attempt + 1, Workspace: r.Workspace}) {
		return e
	}
	return nil
}

// Start creates and queues the attempt.
func (r *RerunStep) Start(d *core.Decision, id state.StepID) (*state.Execution, error) {
	r, decisions := r.splitRollbacks(&d.View)
	if err := acceptDifferences(d, *d.Run(id.Run), r.Accept); err != nil {
		return nil, err
	}
	mapped, err := mapMovedTasks(d, r.Workspace, id.Run, r.Moved)
	if err != nil {
		return nil, err
	}
	for _, run := range mapped {
		d.Put(run)
	}
	step, latest := d.Step(id), d.LatestAttempt(id)
	previous := r.previous(d, latest)
	unfinished := r.cancelAttempts(d, step)
	e := d.NewAttempt(step, r.Workspace, latest.Attempt+1, latest.Tier)
	e.RecurrenceStart, e.CreatedBy, e.ExpectedMemory = latest.RecurrenceStart, d.Creator(), d.ExpectedMemoryAfter(latest)
	r.recordDecisions(d, e)
	recordRollbackDecisions(d, e, decisions)
	if previous != nil && !r.forgetsFailures() && d.HasFailedCleanup(previous) {
		resumeCleanup(d, previous, e)
	} else if previous != nil && len(d.CleanupCalls(previous)) > 0 {
		e.Warnings = append(e.Warnings, step.Target+" was rerun after its clean-up, so it reuses the results or idempotency keys of calls that may have been undone.")
	}
	if err := r.selectCode(d, e, latest); err != nil {
		return nil, err
	}
	if previous != nil {
		e.Failures = query.FailuresAfter(d.Execution(previous.ID())) // with its current result
	}
	if unfinished != nil {
		query.InheritCleanup(unfinished, e)
	}
	d.Enqueue(e, interruptedDelay(d, latest)) // any other rerun starts immediately
	if unfinished != nil {
		d.PassLimits(unfinished, e, true)
	}
	d.FollowInFirstRun(e)
	return e, nil
}

// cancelAttempts cancels what the step is still doing in the workspace, and returns its unfinished
// attempt, or nil.
func (r *RerunStep) cancelAttempts(d *core.Decision, step *state.Step) (unfinished *state.Execution) {
	resumes := d.Run(step.Run).Durable && (step.Number == 1 || step.Type == state.TypeTask) // so nothing must be undone
	for e := range d.Attempts(step.ID()) {
		if e.Workspace == r.Workspace && e.Result == nil {
			unfinished = e
		}
		if e.Workspace == r.Workspace && (e.Result == nil || d.Spawned(e) != nil && query.Outcome(&d.View, e.ID()) == nil) {
			d.CancelCall(e, state.ReasonRerun.Text(), resumes)
		} else if e.Workspace == r.Workspace {
			d.CancelStreams(e, state.ReasonRerun.Text())
		}
	}
	return unfinished
}

// recordDecisions stores the user's options in the attempt, and says who has chosen them.
func (r *RerunStep) recordDecisions(d *core.Decision, e *state.Execution) {
	author := cmp.Or(d.Author(), "a user")
	if r.KeepFailures != nil {
		e.KeepFailures, e.ForgetFailures = *r.KeepFailures, !*r.KeepFailures
	}
	if e.AcceptChanges = r.AcceptChanges && d.Run(e.Run).Durable; e.AcceptChanges {
		e.Warnings = append(e.Warnings, e.Target+" may repeat calls that had succeeded, because "+author+" has accepted its changes.")
	}
	if e.Reuse = r.Reuse; len(e.Reuse) > 0 {
		e.Warnings = append(e.Warnings, reuseWarning(d, e.Target, e.Reuse))
	}
	if len(r.Accept) > 0 {
		e.Warnings = append(e.Warnings, e.Target+" may make a call at which it had stopped, because "+author+" has accepted the difference "+r.Accept[0]+".")
	}
	if len(r.Moved) > 0 {
		e.Warnings = append(e.Warnings, e.Target+" matches the calls of moved tasks with their earlier calls, because "+author+" has declared the move "+strings.Join(r.Moved, ", ")+".")
	}
}

// selectCode sets the code of the attempt e, which follows latest.
func (r *RerunStep) selectCode(d *core.Decision, e, latest *state.Execution) error {
	e.Job.Unpinned = e.Step == 1 && !r.SameVersion
	if !r.SameVersion {
		d.UseCurrentCode(e)
	} else if before := query.AttemptBeforeStop(&d.View, latest); before != latest && latest.Workspace == r.Workspace {
		e.Code, e.Files, e.EnvRevision = before.Code, before.Files, before.EnvRevision
	}
	e.Job.Pinned = r.SameVersion
	if err := d.CheckSentPackages(e.Workspace, e.Code); err != nil || !r.SameVersion {
		return err
	}
	return cmp.Or(checkEnvRetained(d, e), checkCodeRetained(d, e))
}

// ResumeRun reruns a durable run that has ended without a value, and returns the new attempt. refusal
// is why the run cannot be resumed. Nothing has changed in that case.
func ResumeRun(d *core.Decision, r *RerunStep, run string) (e *state.Execution, refusal, err error) {
	root := state.StepID{Run: run, Number: 1}
	if query.HasContinued(&d.View, run) {
		root.Run = d.Run(run).Continuation.Next
	}
	if refusal = r.check(d, root, true); refusal != nil && core.AsError(refusal).Code == core.CodePacked {
		return nil, nil, refusal
	} else if refusal != nil {
		return nil, refusal, nil
	}
	if _, err = r.Start(d, root); err != nil {
		return nil, nil, err
	}
	return d.LatestAttempt(state.StepID{Run: run, Number: 1}), nil, nil
}

// resumeCleanup makes next replay e up to the clean-up call that failed, with a new time limit.
func resumeCleanup(d *core.Decision, e, next *state.Execution) {
	core.MarkReplay(e, next)
	query.InheritCleanup(e, next)
	next.Interruption = new(*e.Interruption)
	next.Interruption.Deadline = d.CleanupDeadline(next)
	next.Warnings = append(next.Warnings, "This attempt only finishes the clean-up of "+e.Target+", so the run ends as before.")
}
