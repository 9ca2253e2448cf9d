package core

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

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
	// Accept lists the IDs of differences at which a strict run must no longer stop.
	Accept []string `codec:",omitempty"`
	// RepeatSteps allows the ID of a rollback in Accept, which recomputes its bad results. In Reuse, such an
	// ID keeps them.
	RepeatSteps bool `codec:",omitempty"`
	// Moved lists pairs of modules, as OLD=NEW. The calls of tasks that have moved between them match
	// their earlier calls.
	Moved []string `codec:",omitempty"`
}

func (r *RerunStep) Decide(d *Decision) (Response, error) {
	id, ok := state.ParseStepID(r.Step)
	if !ok {
		return Response{}, &Error{Code: CodeBadRequest, Message: strconv.Quote(r.Step) + " is not a valid step ID", Details: map[string]string{"stepId": "invalid"}}
	}
	if recorded, err := d.RecordedResponse(r.RequestID); recorded != "" || err != nil {
		return Response{RunID: id.Run, StepID: r.Step, ExecutionID: recorded}, err
	}
	if err := r.Check(d, id); err != nil {
		return Response{}, err
	}
	e, err := r.Start(d, id)
	if err != nil {
		return Response{}, err
	}
	d.RecordResponse(r.RequestID, e.ID().String())
	return Response{RunID: id.Run, StepID: r.Step, ExecutionID: e.ID().String(), Module: e.Module, Target: e.Target}, nil
}

// Check returns an error if the step cannot be rerun. It changes nothing.
func (r *RerunStep) Check(d *Decision, id state.StepID) error { return r.check(d, id, false) }

// check is like Check. isByCaller means that a call resumes the run, instead of a user.
func (r *RerunStep) check(d *Decision, id state.StepID, isByCaller bool) error {
	if err := d.RequireUnpacked(r.Workspace, id.Run); err != nil {
		return err
	}
	run, latest := d.Run(id.Run), d.LatestAttempt(id)
	if run == nil || latest == nil {
		return Refuse(CodeNotFound, "step %s does not exist in this workspace", id)
	}
	if err := cmp.Or(d.CheckRepeatable(id), d.CheckNotContinued(id)); err != nil {
		return err
	}
	if err := d.CheckNotRunningInline(r.Workspace, id); err != nil {
		return err
	}
	r, decisions := r.splitRollbacks(&d.View)
	if r.AcceptChanges && len(r.Reuse) > 0 {
		return Refuse(CodeBadRequest, "a rerun cannot both reuse a step and accept all changes: reuse first, and accept the remaining changes if it stops again")
	}
	if err := d.checkReuse(id, r.Reuse); err != nil {
		return err
	}
	baseWorkspace, parent := run.Workspace, ParentOf(&d.View, id)
	if parent != nil {
		baseWorkspace = parent.Workspace
	}
	if w := d.Workspace(r.Workspace); w == nil || !w.Live() || !d.Inherits(w.ID, baseWorkspace) {
		return Refuse(CodeNotFound, "step %s does not exist in this workspace", id)
	}
	if err := d.CheckNotReplaced(r.Workspace, id); err != nil {
		return err
	}
	if err := checkBadArguments(&d.View, latest, decisions, isByCaller); err != nil {
		return err
	}
	if err := r.checkRecomputation(d, id, decisions); err != nil {
		return err
	}
	if _, err := d.mapMovedTasks(r.Workspace, id.Run, r.Moved); err != nil {
		return err
	}
	if !r.SameVersion {
		if err := d.CheckArguments(d.Step(id), latest, r.Workspace); err != nil {
			return err
		}
		if err := d.checkStillDeployed(latest, r.Workspace); err != nil && !isByCaller {
			return err
		}
	}
	if parent != nil && baseWorkspace == r.Workspace && d.IsBeingCancelled(parent) {
		// Whether the sweep would cancel the new attempt depends on how far it has progressed.
		return Refuse(CodeCancelled, "step %s is being cancelled through an ancestor: rerun it once the cancellation has finished", id)
	}
	if id.Number == 1 && latest.Workspace == r.Workspace && latest.Result != nil && latest.Result.Type == state.ResultValue {
		if _, err := d.OutdatedVariable(latest); err != nil { // the attempt would turn a completed run into a failed one
			return err
		}
	}
	if previous := r.previous(d, latest); previous != nil {
		return d.CheckCleanup(previous, r.forgetsFailures() || d.HasFailedCleanup(previous))
	}
	return nil
}

// checkStillDeployed refuses another attempt of a deployed workflow that the current code lacks, because it
// would stay queued.
func (d *Decision) checkStillDeployed(latest *state.Execution, workspace string) error {
	deployment, _ := d.DeploymentByCode(latest.Workspace, latest.Code)
	if latest.Step != 1 || deployment == nil || d.Workflow(workspace, latest.Module, latest.Target) != nil {
		return nil
	}
	class := latest.Class()
	class.Workspace = workspace
	class.Code = d.CodeForModule(workspace, latest.Module)
	isKnown := class.Code == "" // otherwise only a node that has imported the code knows its targets
	for s := range d.SessionsByWorkspace(workspace) {
		if s.State != state.SessionLost && s.Serves(class) {
			return nil
		}
		isKnown = isKnown || slices.ContainsFunc(s.Targets, func(t state.DeclaredTarget) bool {
			return t.Module == class.Module && t.Code == class.Code && !t.Partial
		})
	}
	if !isKnown || class.Code == latest.Code {
		return nil
	}
	return &Error{
		Code:    CodeBadRequest,
		Message: "it cannot start, because " + DescribeTarget(class) + " is no longer deployed",
		Hint:    "deploy it again, or use 'coflux runs rerun --same-version " + latest.Run + "'",
	}
}

func (r *RerunStep) forgetsFailures() bool { return r.KeepFailures != nil && !*r.KeepFailures }

// previous returns the attempt that the rerun follows in its workspace, or nil.
func (r *RerunStep) previous(d *Decision, latest *state.Execution) *state.Execution {
	for e := range EarlierAttempts(&d.View, &state.Execution{Run: latest.Run, Step: latest.Step, Attempt: latest.Attempt + 1, Workspace: r.Workspace}) {
		return e
	}
	return nil
}

// Start creates and queues the attempt.
func (r *RerunStep) Start(d *Decision, id state.StepID) (*state.Execution, error) {
	r, decisions := r.splitRollbacks(&d.View)
	if err := d.acceptDifferences(*d.Run(id.Run), r.Accept); err != nil {
		return nil, err
	}
	mapped, err := d.mapMovedTasks(r.Workspace, id.Run, r.Moved)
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
	d.recordRollbackDecisions(e, decisions)
	if previous != nil && !r.forgetsFailures() && d.HasFailedCleanup(previous) {
		d.resumeCleanup(previous, e)
	} else if previous != nil && len(d.cleanupCalls(previous)) > 0 {
		e.Warnings = append(e.Warnings, step.Target+" was rerun after its clean-up, so it reuses the results or idempotency keys of calls that may have been undone.")
	}
	if err := r.selectCode(d, e, latest); err != nil {
		return nil, err
	}
	if previous != nil {
		e.Failures = FailuresAfter(d.Execution(previous.ID())) // with its current result
	}
	if unfinished != nil {
		InheritCleanup(unfinished, e)
	}
	d.Enqueue(e, d.interruptedDelay(latest)) // any other rerun starts immediately
	if unfinished != nil {
		d.PassLimits(unfinished, e, true)
	}
	d.FollowInFirstRun(e)
	return e, nil
}

// cancelAttempts cancels what the step is still doing in the workspace, and returns its unfinished
// attempt, or nil.
func (r *RerunStep) cancelAttempts(d *Decision, step *state.Step) (unfinished *state.Execution) {
	resumes := d.Run(step.Run).Durable && (step.Number == 1 || step.Type == state.TypeTask) // so nothing must be undone
	for e := range d.Attempts(step.ID()) {
		if e.Workspace == r.Workspace && e.Result == nil {
			unfinished = e
		}
		if e.Workspace == r.Workspace && (e.Result == nil || d.Spawned(e) != nil && Outcome(&d.View, e.ID()) == nil) {
			d.cancelCall(e, state.ReasonRerun.Text(), resumes)
		} else if e.Workspace == r.Workspace {
			d.CancelStreams(e, state.ReasonRerun.Text())
		}
	}
	return unfinished
}

// recordDecisions stores the user's options in the attempt, and says who has chosen them.
func (r *RerunStep) recordDecisions(d *Decision, e *state.Execution) {
	author := cmp.Or(d.Author(), "a user")
	if r.KeepFailures != nil {
		e.KeepFailures, e.ForgetFailures = *r.KeepFailures, !*r.KeepFailures
	}
	if e.AcceptChanges = r.AcceptChanges && d.Run(e.Run).Durable; e.AcceptChanges {
		e.Warnings = append(e.Warnings, e.Target+" may repeat calls that had succeeded, because "+author+" has accepted its changes.")
	}
	if e.Reuse = r.Reuse; len(e.Reuse) > 0 {
		e.Warnings = append(e.Warnings, d.reuseWarning(e.Target, e.Reuse))
	}
	if len(r.Accept) > 0 {
		e.Warnings = append(e.Warnings, e.Target+" may make a call at which it had stopped, because "+author+" has accepted the difference "+r.Accept[0]+".")
	}
	if len(r.Moved) > 0 {
		e.Warnings = append(e.Warnings, e.Target+" matches the calls of moved tasks with their earlier calls, because "+author+" has declared the move "+strings.Join(r.Moved, ", ")+".")
	}
}

// selectCode sets the code of the attempt e, which follows latest.
func (r *RerunStep) selectCode(d *Decision, e, latest *state.Execution) error {
	e.Job.Unpinned = e.Step == 1 && !r.SameVersion
	if !r.SameVersion {
		d.UseCurrentCode(e)
	} else if before := AttemptBeforeStop(&d.View, latest); before != latest && latest.Workspace == r.Workspace {
		e.Code, e.Files, e.EnvRevision = before.Code, before.Files, before.EnvRevision
	}
	e.Job.Pinned = r.SameVersion
	if err := d.CheckSentPackages(e.Workspace, e.Code); err != nil || !r.SameVersion {
		return err
	}
	return cmp.Or(d.checkEnvRetained(e), d.checkCodeRetained(e))
}

// ResumeRun reruns a durable run that has ended without a value, and returns the new attempt. refusal
// is why the run cannot be resumed. Nothing has changed in that case.
func (d *Decision) ResumeRun(r *RerunStep, run string) (e *state.Execution, refusal, err error) {
	root := state.StepID{Run: run, Number: 1}
	if HasContinued(&d.View, run) {
		root.Run = d.Run(run).Continuation.Next
	}
	if refusal = r.check(d, root, true); refusal != nil && AsError(refusal).Code == CodePacked {
		return nil, nil, refusal
	} else if refusal != nil {
		return nil, refusal, nil
	}
	if _, err = r.Start(d, root); err != nil {
		return nil, nil, err
	}
	return d.LatestAttempt(state.StepID{Run: run, Number: 1}), nil, nil
}

// CheckRepeatable refuses another attempt of the root of a connection, or of a step whose values
// have expired.
func (d *Decision) CheckRepeatable(id state.StepID) error {
	if first := d.Execution(state.ExecutionID{Run: id.Run, Step: id.Number, Attempt: 1}); first == nil || first.Session != state.ClientSession {
		return d.checkValuesKept(id, map[string]bool{})
	}
	return &Error{Code: CodeBadRequest, Message: "run " + id.Run + " was started by a notebook or script, which the mesh cannot run again",
		Hint: "run the notebook or script again, or rerun one of its steps"}
}

// MaxCallers is the maximum number of callers above a step that a repair reruns.
const MaxCallers = 100
