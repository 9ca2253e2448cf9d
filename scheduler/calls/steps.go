package calls

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// SubmitStep is a call made by a running execution.
type SubmitStep struct {
	// Session is the fencing token of the agent that runs Parent.
	Session string
	Parent  string
	// Number is the sequence number of the request within Parent, from 1. It identifies duplicates.
	Number         int64
	Module, Target string
	Type           state.TargetType
	Arguments      []state.Value
	// Options are the options of the step. For a workflow they override its registered options, as
	// in SubmitRun. Given lists the explicitly set options.
	state.Options
	Given []string
	// Memo replaces Options.Memo, and may select arguments.
	Memo *Memo
	CallOptions
	// Once prevents the call from being repeated after the loss of its node or process, regardless
	// of its run and Retries.
	Once bool
	// Equal is the number of identical calls (see CallKey) that Parent has made before. Only
	// durable runs use it.
	Equal int
	// CanonicalEqual is the same count by CanonicalCallKey.
	CanonicalEqual int `codec:",omitempty"`
	// Streams holds the step's stream settings, as in state.Step.
	Streams string
	// Item is set if the call is for a map item that was previously part of a batch.
	Item *ItemCall `codec:",omitempty"`
	// Replay is only set in durable runs.
	Replay Replay `codec:",omitempty"`
	// Unmatched has the oldest unmatched call of each target in History.ChangedCalls, in a strict run.
	Unmatched []state.UnmatchedCall `codec:",omitempty"`
	// Identity is nil for the calls of clients.
	Identity *query.CallIdentity `codec:",omitempty"`
	// FormerModule is the module by which the run identifies the calls of a task that has moved, or "".
	FormerModule string `codec:",omitempty"`
	// Inline reports that the caller runs a new step in its own process.
	Inline bool `codec:",omitempty"`
	// FollowsObservation reports, for an inline call, that no step follows the latest observation of Parent.
	FollowsObservation bool `codec:",omitempty"`
	// Sent is the code to run, or nil if nodes serve the target.
	Sent *state.SentCode `codec:",omitempty"`
}

// StepResponse identifies the execution to which a call resolves.
type StepResponse struct {
	RunID       string `codec:"r,omitempty"`
	StepID      string `codec:"s,omitempty"`
	ExecutionID string `codec:"e,omitempty"`
	Module      string `codec:"m,omitempty"`
	Target      string `codec:"t,omitempty"`
	// Stop is the error with which StopAtBadResult has ended the caller, or "".
	Stop string `codec:"iz,omitempty"`
	// Replaces is the number of an earlier step for the same call, which the new one runs again.
	Replaces int `codec:"rp,omitempty"`
	// New reports that no earlier attempt of the caller has made the call, in a durable run.
	New bool `codec:"nw,omitempty"`
	// Repeated reports that a new call may repeat an earlier one.
	Repeated bool `codec:"wr,omitempty"`
	// Inline is set for an inline call, unless another process runs it or it has failed permanently.
	Inline *InlineResponse `codec:"il,omitempty"`
	// Interruption is the interruption of the caller, or nil. Only RecordInline sets it.
	Interruption *state.Interruption `codec:"ir,omitempty"`
}

// CallOptions holds the options that apply to calls but not to submissions. The agent decodes them
// directly from Python's message, by their JSON names.
type CallOptions struct {
	Group *int `json:"group_id" codec:"Group"`
	// Items is the number of calls of the target that the step represents, as in state.Step.
	Items int `json:"items" codec:"Items"`
	// SameNode restricts the call to the node of Parent.
	SameNode bool `json:"same_node" codec:",omitempty"`
	// Cleanup reports that the call is part of the clean-up of Parent.
	Cleanup bool `json:"cleanup" codec:",omitempty"`
	// Trace is as in state.Step. If it is empty, the call inherits that of Parent.
	Trace state.TraceContext `json:"trace" codec:",omitempty"`
	// Signature is as in state.Step.
	Signature state.Signature `json:"signature" codec:",omitempty"`
}

// maxStreamSettingsBytes is the maximum length of SubmitStep.Streams, in bytes.
const maxStreamSettingsBytes = 200

func (r *SubmitStep) SessionField() *string { return &r.Session }

func (r *SubmitStep) Decide(d *core.Decision) (StepResponse, error) {
	parent, err := d.LiveExecution(r.Session, r.Parent)
	if parent == nil {
		return StepResponse{}, err
	}
	isLive := err == nil
	resp, err := r.Submit(d, parent, err)
	if err == nil && isLive && (r.Inline || parent.Attempt > 1) && resp.ExecutionID != "" {
		resp.Inline = resumeInline(d, parent, r, resp.ExecutionID)
	}
	return resp, err
}

// Submit makes the call on behalf of parent. If the parent can make no more calls, parentErr is the
// reason, and only duplicate requests succeed.
func (r *SubmitStep) Submit(d *core.Decision, parent *state.Execution, parentErr error) (StepResponse, error) {
	if r.Number < 1 {
		return StepResponse{}, core.Refuse(core.CodeBadRequest, "an execution's requests are numbered from 1, not %d",
			r.Number)
	}
	if s := d.StepByCause(parent.ID(), r.Number); s != nil {
		return childResponse(s), nil // a duplicate; checked after fencing so that a fenced execution gets no result
	}
	if h := d.Hit(parent.ID(), r.Number); h != nil {
		return existingExecutionResponse(h.Execution, r), nil
	}
	if err := cmp.Or(parentErr, d.CheckSent(parent.Workspace, r.Sent)); err != nil {
		return StepResponse{}, err
	}
	c, err := newStepCall(d, parent, r)
	if err != nil {
		return StepResponse{}, err
	}
	if stop := d.StopBeforeCall(parent, r.Cleanup); stop != "" {
		return StepResponse{Stop: stop}, nil
	}
	existing := match(d, c)
	if existing == nil {
		return startCall(d, c)
	}
	existing, stop, err := replaceBadResult(d, c, existing)
	if existing == nil {
		return StepResponse{Stop: stop}, err
	}
	return recordMatch(d, c, existing), nil
}

// recordMatch resolves a call to the execution that it has matched.
func recordMatch(d *core.Decision, c *stepCall, existing *state.Execution) StepResponse {
	resp := recordHit(d, c.caller, c.SubmitStep, existing)
	if c.key != "" {
		recordCall(d, c.caller, c.SubmitStep, resp)
		recordNotRepeated(d, c, existing)
		matched := once.MatchedCall{Caller: c.caller, Target: c.Target, IsRecorded: c.Replay.Execution != ""}
		once.WarnAboutEarlierGeneration(d, matched, existing)
	}
	return resp
}

// newStepCall validates a request, applies the options that it leaves open, and computes its keys.
func newStepCall(d *core.Decision, parent *state.Execution, r *SubmitStep) (*stepCall, error) {
	r, item, err := resolveItem(d, parent, r)
	if err != nil {
		return nil, err
	}
	if !validType(r.Type) {
		return nil, core.Refuse(core.CodeBadRequest, "target type %q is neither task nor workflow", r.Type)
	}
	if r.Type == state.TypeWorkflow {
		r = withRegisteredOptions(d, parent.Workspace, r)
	}
	if parent.Session == state.ClientSession && r.Memo == nil { // a client is never replayed, so each of its calls is new
		call := *r
		call.Memo = &Memo{Off: true}
		r = &call
	}
	if err := r.checkOptions(); err != nil {
		return nil, err
	}
	c := &stepCall{SubmitStep: r, caller: parent, item: item, requires: r.Requires}
	if c.resolved, err = d.ResolveAll(parent.Workspace, r.Arguments); err != nil {
		return nil, err
	}
	if err := d.RequireAwaitedUnpacked(parent.Workspace, r.WaitFor, c.resolved); err != nil {
		return nil, err
	}
	if size := query.SizeOf(c.resolved) + query.SizeOf(query.ProgramOf(r.Sent)); r.Type == state.TypeWorkflow && size > core.MaxSpawnArguments {
		return nil, core.Refuse(core.CodeTooLarge, "the workflow's arguments total %d bytes: the maximum is %d. Combine them into one list or dict, with fewer files and handles", size, core.MaxSpawnArguments)
	}
	if r.SameNode {
		c.requires = query.RequireCallerNode(parent, r.Requires)
	}
	assignKeys(d, c)
	return c, nil
}

// checkOptions validates the options that affect matching. SetOptions validates the others.
func (r *SubmitStep) checkOptions() error {
	if err := query.CheckTags(r.Requires); err != nil {
		return core.Refuse(core.CodeBadRequest, "requires: %s", err)
	}
	switch {
	case r.SameNode && r.Type == state.TypeWorkflow:
		return core.Refuse(core.CodeBadRequest, "same_node applies only to tasks: calling a workflow starts a separate run")
	case len(r.Streams) > maxStreamSettingsBytes:
		return core.Refuse(core.CodeBadRequest, "streams is %d bytes long: specify a buffer and a timeout", len(r.Streams))
	case r.Memo != nil:
		return core.CheckParams("memo", r.Memo.Params)
	}
	return nil
}

// startCall makes a call that matches no execution: as another attempt of an earlier step, or as a
// new step.
func startCall(d *core.Decision, c *stepCall) (StepResponse, error) {
	r, parent := c.SubmitStep, c.caller
	failureApplies := failureApplies(d, c.item, parent) || itemStaysUnknown(d, c)
	if failureApplies && c.item.Unrecorded {
		return existingExecutionResponse(c.item.Batch, r), nil
	}
	if followed, err := followReported(d, c); err != nil {
		return StepResponse{}, err
	} else if followed != nil {
		return recordHit(d, parent, r, followed), nil
	}
	c.replaces = replacedStepOf(d, c)
	isNew := c.replaces == 0 && c.item == nil
	if isNew {
		if resumed, err := resumeForReuse(d, c); err != nil {
			return StepResponse{}, err
		} else if resumed != nil {
			return recordHit(d, parent, r, resumed), nil
		}
		if reused, err := compareNewCall(d, c); err != nil {
			return StepResponse{}, err
		} else if reused != nil {
			return startReusingCall(d, c, reused)
		}
	}
	warnIfRepeated(d, c)
	missed := missedReport(d, c)
	tooLate := parent.Interruption != nil && !r.Cleanup
	if c.own && !isNew && !failureApplies && !tooLate && missed == nil {
		reentered, err := reenter(d, c)
		if err != nil {
			return StepResponse{}, err
		}
		if reentered != nil {
			return recordHit(d, parent, r, reentered), nil
		}
	}
	// After a rollback, only an ordinary attempt waits for the sweep, and gets the restored code.
	isInline := c.runsInline() && !tooLate && missed == nil && !c.undone && !query.IsOnEndedVersion(&d.View, parent)
	if isInline && r.MayStartWithoutRow() {
		inline := &InlineResponse{Run: true, StartsUnchecked: query.StartsUnchecked(&d.View, parent)}
		return StepResponse{Inline: inline, Replaces: c.replaces, New: isNew, Repeated: c.repeats}, nil
	}
	step, err := createStep(d, c)
	if err != nil {
		return StepResponse{}, err
	}
	if first := d.NewAttempt(step, parent.Workspace, 1, state.TierChild); failureApplies {
		recordFailure(d, c.item, first)
	} else if tooLate {
		first.Wait = state.WaitNone
		d.End(first, &state.Result{Type: state.ResultCancelled, Reason: state.ReasonNotStarted.Text()}, nil, 0)
	} else if missed != nil {
		stopAtMissedReport(d, first, missed)
	} else {
		if isInline {
			first.InlineIn = parent.Step // resumeInline starts it
		}
		recordRetriedFailure(d, c.item, first)
		d.Enqueue(first, step.Delay)
	}
	resp := childResponse(step)
	resp.Replaces, resp.New = c.replaces, isNew && c.replaces == 0 && r.Replay.Call != ""
	resp.Repeated = c.repeats
	recordCall(d, parent, r, resp)
	return resp, nil
}

// replacedStepOf returns the number of an earlier step for a call that is made again, or 0. A task
// that has become a workflow, or the reverse, cannot resume its earlier calls, so it is a new call.
func replacedStepOf(d *core.Decision, c *stepCall) int {
	number := replacedStep(d, c.caller, c.key)
	if number == 0 {
		if e := callInBatch(d, c); e != nil {
			return e.Step
		}
	} else if c.own && d.Step(state.StepID{Run: c.caller.Run, Number: number}).Type != c.Type {
		return 0
	}
	return number
}

// compareNewCall refuses a new call if it may repeat an earlier one. If a user has chosen an earlier
// result for the call, it returns the attempt that has it.
func compareNewCall(d *core.Decision, c *stepCall) (reused *state.Execution, err error) {
	if c.Replay.Reuse != 0 {
		return reusedAttempt(d, c)
	}
	if c.SameNode || c.Replay.Accepted {
		return nil, nil
	}
	var change *codeChange
	if c.own {
		change = codeChangeFor(d, c.caller)
	}
	moved, reuse := findMovedCall(d, c, change)
	repeats := c.key == "" && c.caller.ReplayFrom != 1 // memo=False runs again after a retry or suspend()
	switch {
	case reuse:
		return d.LatestAttempt(moved.ID()), nil
	case moved != nil:
		c.repeats, err = true, movedCallError(d, c, moved, change)
	}
	if err == nil && c.Replay.OnlyRecorded && !repeats {
		err = newCallError(d, c.caller)
	}
	if err = cmp.Or(err, checkExtraction(d, c)); err == nil {
		err = checkRepetitionByCaller(d, c)
	}
	return nil, err
}

// createStep adds the step of a call to its run.
func createStep(d *core.Decision, c *stepCall) (*state.Step, error) {
	r, run := c.SubmitStep, *d.Run(c.caller.Run)
	run.Steps++
	step := &state.Step{
		Run: run.ID, Number: run.Steps, Module: r.Module, Target: r.Target, Type: r.Type, Parent: c.caller.ID().String(),
		Request: r.Number, Group: r.Group, Arguments: c.resolved, Requires: c.requires, Item: c.item.row(),
		MemoKey: c.key.String(), Alias: c.alias.String(), Once: r.Once, Items: r.Items, Streams: r.Streams, Memo: r.Options.Memo, Sent: r.Sent,
		Durable: !r.Once && (run.Durable || r.Durable && r.Type == state.TypeWorkflow), Reuses: r.Replay.Reuse, Cleanup: r.Cleanup,
	}
	d.SetSignature(step, r.Signature)
	d.MaskArguments(c.caller.Workspace, step)
	step.Map = r.Replay.Map
	step.CreatedAt = cmp.Or(c.startedAt, d.Now)
	step.Key, step.Unmatched = newStepKey(d, c), unmatchedFor(d, c)
	step.Trace = cmp.Or(r.Trace.Sanitized(), d.Step(c.caller.ID().StepID()).Trace)
	if c.caller.Session == state.ClientSession && r.Type == state.TypeWorkflow {
		step.Durable = r.Durable && !r.Once // as if it had been submitted
	}
	if err := core.SetOptions(step, r.Options); err != nil {
		return nil, err
	}
	d.Put(&run)
	d.Put(step)
	if step.Number == 2 { // by its first call, a workflow has declared whether it is strict
		warnIfLessStrict(d, &run)
	}
	if c.key != "" && c.own {
		inheritCheckpoints(d, step, c.caller.Workspace)
	}
	return step, nil
}

func childResponse(s *state.Step) StepResponse {
	e := state.ExecutionID{Run: s.Run, Step: s.Number, Attempt: 1}
	return StepResponse{RunID: s.Run, StepID: s.ID().String(), ExecutionID: e.String(), Module: s.Module,
		Target: s.Target}
}

// RegisterGroup names a group of an execution's children.
type RegisterGroup struct {
	Session, Execution string
	ID                 int
	Name               string
}

func (r *RegisterGroup) SessionField() *string { return &r.Session }

func (r *RegisterGroup) Decide(d *core.Decision) (core.NoResponse, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return core.NoResponse{}, err
	}
	d.Put(&state.Group{Execution: e.ID().String(), ID: r.ID, Name: r.Name})
	return core.NoResponse{}, nil
}

// AddDependency records what an execution waits for: executions, inputs and streams.
type AddDependency struct {
	Session, Execution string
	On                 []string
	// Requested lists calls whose failures it has received, as in state.Facts.
	Requested []string `codec:",omitempty"`
	// Waived lists calls whose errors its function has read, or that have lost a select.
	Waived []string `codec:",omitempty"`
}

func (r *AddDependency) SessionField() *string { return &r.Session }

func (r *AddDependency) Decide(d *core.Decision) (core.NoResponse, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return core.NoResponse{}, err
	}
	for _, handle := range r.Requested {
		d.MarkRequested(e.Workspace, handle)
	}
	for _, handle := range r.Waived {
		d.Waive(e.Workspace, handle)
	}
	for _, dependency := range r.On {
		if id, ok := state.ParseStreamID(dependency); ok {
			if s := d.Stream(id); s != nil && d.Project(s.Workspace) == d.Project(e.Workspace) && !d.HasDependency(e.ID().String(), dependency) {
				d.Put(&state.Dependency{Execution: e.ID().String(), On: dependency})
			}
			continue
		}
		if err := d.RequireUnpacked(e.Workspace, state.ExtractRunID(dependency)); err != nil {
			return core.NoResponse{}, err
		}
		if !d.HasDependency(e.ID().String(), dependency) && (query.Visible(&d.View, e.Workspace, dependency) != nil || query.VisibleInput(&d.View, e.Workspace, dependency) != nil) {
			d.Put(&state.Dependency{Execution: e.ID().String(), On: dependency})
		}
	}
	return core.NoResponse{}, nil
}

// withRegisteredOptions returns a copy of a workflow call with the workflow's registered options,
// except those that the call sets. Tasks and sent code are not registered; their callers supply
// the options.
func withRegisteredOptions(d *core.Decision, workspace string, r *SubmitStep) *SubmitStep {
	call := *r
	call.Options.Memo = r.Memo != nil && r.Memo.All
	if r.Sent == nil {
		call.Options = d.Options(workspace, r.Module, r.Target, call.Options, r.Given)
	}
	if call.Memo == nil && call.Options.Memo {
		call.Memo = &Memo{Params: query.Params{All: true}}
	}
	return &call
}

// validType reports whether requests may use a target type.
func validType(t state.TargetType) bool { return t == state.TypeTask || t == state.TypeWorkflow }

// warnIfLessStrict warns a strict run that a workflow that it has called is not strict.
func warnIfLessStrict(d *core.Decision, run *state.Run) {
	if run.Strict || run.Parent == "" || query.FirstRunID(run) != "" {
		return
	}
	if caller := d.CallerOfRun(run.ID); caller != nil && d.Run(caller.Run).Strict {
		d.Warn(caller, "This run is strict, but the workflow "+run.Target+" that it calls is not, so that workflow "+
			"may repeat a call when it resumes. Give it durable=True, without strict=False.")
	}
}
