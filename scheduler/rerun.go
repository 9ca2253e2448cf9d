package scheduler

import (
	"cmp"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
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
}

func (r *RerunStep) decide(d *decision) (Response, error) {
	id, ok := state.ParseStepID(r.Step)
	if !ok {
		return Response{}, &Error{Code: CodeBadRequest, Message: strconv.Quote(r.Step) + " is not a valid step ID", Details: map[string]string{"stepId": "invalid"}}
	}
	if recorded, err := d.recordedResponse(r.RequestID); recorded != "" || err != nil {
		return Response{RunID: id.Run, StepID: r.Step, ExecutionID: recorded}, err
	}
	if err := d.requireUnpacked(r.Workspace, id.Run); err != nil {
		return Response{}, err
	}
	run, step, latest := d.Run(id.Run), d.Step(id), d.LatestAttempt(id)
	if run == nil || step == nil || latest == nil {
		return Response{}, refuse(CodeNotFound, "step %s does not exist in this workspace", r.Step)
	}
	if err := cmp.Or(d.checkRepeatable(id), d.checkNotContinued(id)); err != nil {
		return Response{}, err
	}
	if r.AcceptChanges && len(r.Reuse) > 0 {
		return Response{}, refuse(CodeBadRequest, "a rerun cannot both reuse a step and accept all changes: reuse first, and accept the remaining changes if it stops again")
	}
	if err := d.checkReuse(id, r.Reuse); err != nil {
		return Response{}, err
	}
	baseWorkspace, parent := run.Workspace, parentOf(&d.View, id)
	if parent != nil {
		baseWorkspace = parent.Workspace
	}
	if w := d.Workspace(r.Workspace); w == nil || !w.Live() || !d.Inherits(w.ID, baseWorkspace) {
		return Response{}, refuse(CodeNotFound, "step %s does not exist in this workspace", r.Step)
	}
	if parent != nil && baseWorkspace == r.Workspace && d.isBeingCancelled(parent) {
		// Whether the sweep would cancel the new attempt depends on how far it has progressed.
		return Response{}, refuse(CodeCancelled, "step %s is being cancelled through an ancestor: rerun it once the cancellation has finished", r.Step)
	}
	if id.Number == 1 && latest.Workspace == r.Workspace && latest.Result != nil && latest.Result.Type == state.ResultValue {
		if _, err := d.outdatedVariable(latest); err != nil { // the attempt would turn a completed run into a failed one
			return Response{}, err
		}
	}
	undone := false
	for previous := range earlierAttempts(&d.View, &state.Execution{Run: id.Run, Step: id.Number, Attempt: latest.Attempt + 1, Workspace: r.Workspace}) {
		if err := d.checkCleanup(previous, r.KeepFailures != nil && !*r.KeepFailures); err != nil {
			return Response{}, err
		}
		undone = len(d.cleanupCalls(previous)) > 0
		break
	}
	resumes := run.Durable && (id.Number == 1 || step.Type == state.TypeTask) // so nothing must be undone
	var unfinished *state.Execution
	for e := range d.Attempts(id) {
		if e.Workspace == r.Workspace && e.Result == nil {
			unfinished = e
		}
		if e.Workspace == r.Workspace && (e.Result == nil || d.spawned(e) != nil && Outcome(&d.View, e.ID()) == nil) {
			d.cancelCall(e, "the step was rerun", resumes)
		} else if e.Workspace == r.Workspace {
			d.cancelStreams(e, "the step was rerun")
		}
	}
	e := d.newAttempt(step, r.Workspace, latest.Attempt+1, latest.Tier)
	e.RecurrenceStart, e.CreatedBy, e.ExpectedMemory = latest.RecurrenceStart, d.creator(), d.expectedMemoryAfter(latest)
	if r.KeepFailures != nil {
		e.KeepFailures, e.ForgetFailures = *r.KeepFailures, !*r.KeepFailures
	}
	if e.AcceptChanges = r.AcceptChanges && run.Durable; e.AcceptChanges {
		e.Warnings = []string{step.Target + " may repeat calls that had succeeded, because " + cmp.Or(d.author(), "a user") + " has accepted its changes."}
	}
	if e.Reuse = r.Reuse; len(e.Reuse) > 0 {
		e.Warnings = []string{d.reuseWarning(step.Target, e.Reuse)}
	}
	if undone {
		e.Warnings = append(e.Warnings, step.Target+" was rerun after its clean-up, so it reuses the results or idempotency keys of calls that may have been undone.")
	}
	if !r.SameVersion {
		d.useCurrentCode(e)
	} else if before := attemptBeforeStop(&d.View, latest); before != latest && latest.Workspace == r.Workspace {
		e.Code, e.Files, e.EnvRevision = before.Code, before.Files, before.EnvRevision
	}
	if err := d.checkSentPackages(e.Workspace, e.Code); err != nil {
		return Response{}, err
	}
	if r.SameVersion {
		if err := cmp.Or(d.checkEnvRetained(e), d.reactivateCode(e)); err != nil {
			return Response{}, err
		}
	}
	for earlier := range earlierAttempts(&d.View, e) { // with its current result
		e.Failures = failuresAfter(earlier)
		break
	}
	if unfinished != nil {
		inheritCleanup(unfinished, e)
	}
	d.queue(e, 0) // a rerun starts immediately
	if unfinished != nil {
		d.passLimits(unfinished, e, true)
	}
	d.followInFirstRun(e)
	d.recordResponse(r.RequestID, e.ID().String())
	return Response{RunID: id.Run, StepID: r.Step, ExecutionID: e.ID().String(), Module: step.Module, Target: step.Target}, nil
}
