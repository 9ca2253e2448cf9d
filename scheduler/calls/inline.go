package calls

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// SubmitStep usually only allows a new inline call to start, and RecordInline creates its step. See ../RULES.md 27.

// maxDeferredArguments is the size of the arguments, in bytes, that fit in one entry with any result.
const maxDeferredArguments = state.MaxEntry / 8

// MayStartWithoutRow reports whether the step of an inline call can be created after its function has run:
// nothing depends on its row before that, and creating it cannot be refused.
func (r *SubmitStep) MayStartWithoutRow() bool {
	if r.Cleanup || r.FollowsObservation {
		return false
	}
	if query.SizeOf(r.Arguments) > maxDeferredArguments || slices.ContainsFunc(r.Arguments, mayGrow) {
		return false
	}
	return core.SetOptions(&state.Step{}, r.Options) == nil
}

// mayGrow reports whether the leader completes a value or may refuse it, or its size omits an encrypted copy.
func mayGrow(v state.Value) bool {
	isResolved := func(r state.Reference) bool { return r.Kind != "fragment" }
	return v.Sealed != nil || slices.ContainsFunc(v.References, isResolved)
}

// RecordInline records the start or the result of an inline attempt. It also starts the next attempt, if
// that is due.
type RecordInline struct {
	Session string
	// Call has been allowed to start, so it is not matched or compared again. Its Session is unused.
	Call SubmitStep
	// Attempt is the execution that the leader has started, or "" for the first one of a new step.
	Attempt string `codec:",omitempty"`
	// Elapsed is how long that first attempt has been running, in milliseconds.
	Elapsed int64 `codec:",omitempty"`
	// KeyRead is as in state.Facts.
	KeyRead bool `codec:",omitempty"`
	// Report is nil while the function is running. Its Session and Execution are unused.
	Report *executions.ReportResult `codec:",omitempty"`
}

// InlineResponse tells a caller how to continue with an inline call. Unless it has Run or Delay, the
// caller waits for the outcome as for any other call.
type InlineResponse struct {
	// Run reports that the caller runs the function now.
	Run bool `codec:"r,omitempty"`
	// Attempt is the execution that has started, and Key its idempotency key. Both are "" for a call
	// that has no step yet.
	Attempt string `codec:"a,omitempty"`
	Key     string `codec:"k,omitempty"`
	// Delay is the time until the caller may start the next attempt, in milliseconds.
	Delay int64 `codec:"d,omitempty"`
	// ReturnedAt is the log time at which the reported value has become the call's result, or 0.
	ReturnedAt int64 `codec:"t,omitempty"`
	// StartsUnchecked is the result of that function for the caller.
	StartsUnchecked bool `codec:"u,omitempty"`
}

func (r *RecordInline) SessionField() *string { return &r.Session }

func (r *RecordInline) Decide(d *core.Decision) (StepResponse, error) {
	caller, err := d.LiveExecution(r.Session, r.Call.Parent)
	if err != nil {
		return StepResponse{}, err
	}
	handle, e, err := r.findAttempt(d, caller)
	if err != nil {
		return StepResponse{}, err
	}
	if e.Result == nil && e.HasStarted() {
		if err := r.record(d, caller, e); err != nil {
			return StepResponse{}, err
		}
	}
	resp := existingExecutionResponse(handle, &r.Call)
	resp.Interruption = caller.Interruption
	e = d.Execution(e.ID())
	if e.Result != nil && e.Result.Type == state.ResultValue {
		resp.Inline = &InlineResponse{
			ReturnedAt:      e.CompletedAt,
			StartsUnchecked: query.StartsUnchecked(&d.View, caller),
		}
	} else {
		resp.Inline = continueInline(d, caller, e)
	}
	return resp, nil
}

// findAttempt returns the handle of the call, and the attempt that the request is about. It creates the
// step of a new call.
func (r *RecordInline) findAttempt(
	d *core.Decision, caller *state.Execution,
) (handle string, e *state.Execution, err error) {
	if s := d.StepByCause(caller.ID(), r.Call.Number); s != nil {
		handle = childResponse(s).ExecutionID
	} else if h := d.Hit(caller.ID(), r.Call.Number); h != nil {
		handle = h.Execution
	} else {
		if e, err = r.createStep(d, caller); err != nil {
			return "", nil, err
		}
		return e.ID().String(), e, nil
	}
	id, _ := state.ParseExecutionID(handle)
	if started, ok := state.ParseExecutionID(r.Attempt); ok && started.StepID() == id.StepID() {
		id = started
	}
	if e = d.Execution(id); e == nil || e.InlineIn != caller.Step {
		return "", nil, core.Refuse(core.CodeBadRequest, "execution %s does not run in its caller's process", id)
	}
	return handle, e, nil
}

// createStep adds the step of the call, and returns its first attempt.
func (r *RecordInline) createStep(d *core.Decision, caller *state.Execution) (*state.Execution, error) {
	c, err := newStepCall(d, caller, &r.Call)
	if err != nil {
		return nil, err
	}
	if !c.runsInline() {
		return nil, core.Refuse(core.CodeBadRequest, "only a task of a durable run can run in its caller's process")
	}
	c.replaces = replacedStepOf(d, c)
	c.startedAt = max(d.Now-max(r.Elapsed, 0), caller.AssignedAt)
	step, err := createStep(d, c)
	if err != nil {
		return nil, err
	}
	e := d.NewAttempt(step, caller.Workspace, 1, state.TierChild)
	e.InlineIn = caller.Step
	e.CreatedAt = step.CreatedAt
	markStarted(d, e, caller, step.CreatedAt)
	if !r.hasReturned() { // otherwise it is written only once, with its result
		d.Put(e)
	}
	return e, nil
}

func (r *RecordInline) hasReturned() bool {
	return r.Report != nil && r.Report.Result.Type == state.ResultValue
}

// record stores what the request reports about a running attempt.
func (r *RecordInline) record(d *core.Decision, caller, e *state.Execution) error {
	if caller.Interruption != nil && !r.Call.Cleanup && !r.hasReturned() { // the interruption has not seen its row
		d.End(e, &state.Result{Type: state.ResultCancelled, Reason: "an ancestor was cancelled"}, nil, 0)
		return nil
	}
	if r.KeyRead {
		e = e.WithFacts(func(f *state.Facts) { f.KeyRead = true })
	}
	if r.Report == nil {
		d.Put(e)
		return nil
	}
	if d.IsBeingCancelled(e) {
		d.Finish(e, &state.Result{Type: state.ResultCancelled, Reason: "an ancestor was cancelled"})
		return nil
	}
	return r.Report.Record(d, e)
}

// runsInline reports whether a new step for the call would run in its caller's process.
func (c *stepCall) runsInline() bool {
	return c.Inline && c.own && c.Type == state.TypeTask && c.item == nil && !c.Once
}

// continueInline starts the attempt that follows from e, if it is the caller's to run and is due. It
// returns nil if the caller has nothing to run.
func continueInline(d *core.Decision, caller, e *state.Execution) *InlineResponse {
	e = query.LastAttempt(&d.View, e)
	if !isLeftTo(caller, e) || d.IsBeingCancelled(e) {
		return nil
	}
	if e.ExecuteAfter > d.Now {
		return &InlineResponse{Delay: e.ExecuteAfter - d.Now}
	}
	if !e.HasStarted() {
		if query.IsOnEndedVersion(&d.View, caller) {
			d.QueueInline(e)
			return nil
		}
		e = new(*e)
		markStarted(d, e, caller, d.Now)
		d.Put(e)
	}
	return &InlineResponse{Run: true, Attempt: e.ID().String(), Key: query.IdempotencyKey(&d.View, e)}
}

// isLeftTo reports whether e is an unfinished attempt that only the caller can run.
func isLeftTo(caller, e *state.Execution) bool {
	return e.Result == nil && e.InlineIn == caller.Step && e.Run == caller.Run && e.Workspace == caller.Workspace
}

// markStarted records in e that it runs with the code and the variables of its caller's process.
func markStarted(d *core.Decision, e, caller *state.Execution, at int64) {
	e.InlineAttempt = caller.Attempt
	e.Node = caller.Node
	e.AssignedAt = at
	e.Due = true
	e.EnvRevision = caller.EnvRevision
	if d.CodeHasModule(caller, e.Module) {
		e.Code = state.DeployedCode(caller.Code)
	}
}

// resumeInline handles a call that has an execution. The caller runs its inline attempt, which is new or
// was left by an earlier attempt of the caller. For a call that is no longer inline, it is queued.
func resumeInline(d *core.Decision, caller *state.Execution, r *SubmitStep, matched string) *InlineResponse {
	id, _ := state.ParseExecutionID(matched)
	e := d.Execution(id)
	if e == nil || e.InlineIn == 0 {
		return nil
	}
	if r.Inline {
		return continueInline(d, caller, e)
	}
	if e = query.LastAttempt(&d.View, e); isLeftTo(caller, e) {
		d.QueueInline(e)
	}
	return nil
}
