package scheduler

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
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
	// Identity is nil for the calls of clients and older agents.
	Identity *CallIdentity `codec:",omitempty"`
	// Sent is the code to run, or nil if nodes serve the target.
	Sent *state.SentCode `codec:",omitempty"`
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
}

// maxStreamSettingsBytes is the maximum length of SubmitStep.Streams, in bytes.
const maxStreamSettingsBytes = 200

func (r *SubmitStep) session() *string { return &r.Session }

func (r *SubmitStep) decide(d *decision) (Response, error) {
	parent, err := d.liveExecution(r.Session, r.Parent)
	if parent == nil {
		return Response{}, err
	}
	return r.submit(d, parent, err)
}

// submit makes the call on behalf of parent. If the parent can make no more calls, parentErr is the
// reason, and only duplicate requests succeed.
func (r *SubmitStep) submit(d *decision, parent *state.Execution, parentErr error) (Response, error) {
	if r.Number < 1 {
		return Response{}, refuse(CodeBadRequest, "an execution's requests are numbered from 1, not %d", r.Number)
	}
	if s := d.StepByCause(parent.ID(), r.Number); s != nil {
		return childResponse(s), nil // a duplicate; checked after fencing so that a fenced execution gets no result
	}
	if h := d.Hit(parent.ID(), r.Number); h != nil {
		return existingExecutionResponse(h.Execution, r), nil
	}
	if err := cmp.Or(parentErr, d.checkSent(parent.Workspace, r.Sent)); err != nil {
		return Response{}, err
	}
	c, err := d.newStepCall(parent, r)
	if err != nil {
		return Response{}, err
	}
	existing := d.match(c)
	if existing == nil {
		return d.startCall(c)
	}
	resp := d.recordHit(parent, c.SubmitStep, existing)
	if c.key != "" {
		d.recordCall(parent, c.SubmitStep, resp)
		d.recordNotRepeated(c, existing)
	}
	return resp, nil
}

// newStepCall validates a request, applies the options that it leaves open, and computes its keys.
func (d *decision) newStepCall(parent *state.Execution, r *SubmitStep) (*stepCall, error) {
	r, item, err := d.resolveItem(parent, r)
	if err != nil {
		return nil, err
	}
	if !validType(r.Type) {
		return nil, refuse(CodeBadRequest, "target type %q is neither task nor workflow", r.Type)
	}
	if r.Type == state.TypeWorkflow {
		r = d.withRegisteredOptions(parent.Workspace, r)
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
	if c.resolved, err = d.resolveAll(parent.Workspace, r.Arguments); err != nil {
		return nil, err
	}
	if err := d.requireAwaitedUnpacked(parent.Workspace, r.WaitFor, c.resolved); err != nil {
		return nil, err
	}
	if size := sizeOf(c.resolved) + sizeOf(programOf(r.Sent)); r.Type == state.TypeWorkflow && size > maxSpawnArguments {
		return nil, refuse(CodeTooLarge, "the workflow's arguments total %d bytes: the maximum is %d. Combine them into one list or dict, with fewer files and handles", size, maxSpawnArguments)
	}
	if r.SameNode {
		c.requires = requireCallerNode(parent, r.Requires)
	}
	d.assignKeys(c)
	return c, nil
}

// checkOptions validates the options that affect matching. setOptions validates the others.
func (r *SubmitStep) checkOptions() error {
	if err := CheckTags(r.Requires); err != nil {
		return refuse(CodeBadRequest, "requires: %s", err)
	}
	switch {
	case r.SameNode && r.Type == state.TypeWorkflow:
		return refuse(CodeBadRequest, "same_node applies only to tasks: calling a workflow starts a separate run")
	case len(r.Streams) > maxStreamSettingsBytes:
		return refuse(CodeBadRequest, "streams is %d bytes long: specify a buffer and a timeout", len(r.Streams))
	case r.Memo != nil:
		return checkParams("memo", r.Memo.Params)
	}
	return nil
}

// startCall makes a call that matches no execution: as another attempt of an earlier step, or as a
// new step.
func (d *decision) startCall(c *stepCall) (Response, error) {
	r, parent := c.SubmitStep, c.caller
	failureApplies := d.failureApplies(c.item, parent) || c.own && c.Once && c.item.failed() && !hasKnownOutcome(c.item.Failure)
	if failureApplies && c.item.Unrecorded {
		return existingExecutionResponse(c.item.Batch, r), nil
	}
	c.replaces = d.replacedStepOf(c)
	isNew := c.replaces == 0 && c.item == nil
	if isNew {
		if reused, err := d.compareNewCall(c); err != nil {
			return Response{}, err
		} else if reused != nil {
			return d.startReusingCall(c, reused)
		}
	}
	d.warnIfRepeated(c)
	tooLate := parent.Interruption != nil && !r.Cleanup
	if c.own && !isNew && !failureApplies && !tooLate {
		reentered, err := d.reenter(c)
		if err != nil {
			return Response{}, err
		}
		if reentered != nil {
			return d.recordHit(parent, r, reentered), nil
		}
	}
	step, err := d.createStep(c)
	if err != nil {
		return Response{}, err
	}
	if first := d.newAttempt(step, parent.Workspace, 1, state.TierChild); failureApplies {
		d.recordFailure(c.item, first)
	} else if tooLate {
		first.Wait = state.WaitNone
		d.end(first, &state.Result{Type: state.ResultCancelled, Reason: state.ReasonNotStarted.Text()}, nil, 0)
	} else {
		d.queue(first, step.Delay)
	}
	resp := childResponse(step)
	resp.Replaces, resp.New = c.replaces, isNew && c.replaces == 0 && r.Replay.Call != ""
	resp.Repeated = c.repeats
	d.recordCall(parent, r, resp)
	return resp, nil
}

// replacedStepOf returns the number of an earlier step for a call that is made again, or 0. A task
// that has become a workflow, or the reverse, cannot resume its earlier calls, so it is a new call.
func (d *decision) replacedStepOf(c *stepCall) int {
	number := d.replacedStep(c.caller, c.key)
	if number == 0 {
		if e := d.callInBatch(c); e != nil {
			return e.Step
		}
	} else if c.own && d.Step(state.StepID{Run: c.caller.Run, Number: number}).Type != c.Type {
		return 0
	}
	return number
}

// compareNewCall refuses a new call if it may repeat an earlier one. If a user has chosen an earlier
// result for the call, it returns the attempt that has it.
func (d *decision) compareNewCall(c *stepCall) (reused *state.Execution, err error) {
	if c.Replay.Reuse != 0 {
		return d.reusedAttempt(c)
	}
	if c.SameNode || c.Replay.Accepted {
		return nil, nil
	}
	var change *codeChange
	if c.own {
		change = d.codeChangeAbove(c.caller)
	}
	moved, reuse := d.findMovedCall(c, change)
	repeats := c.key == "" && c.caller.ReplayFrom != 1 // memo=False runs again after a retry or suspend()
	switch {
	case reuse:
		return d.LatestAttempt(moved.ID()), nil
	case moved != nil:
		c.repeats, err = true, d.movedCallError(c, moved, change)
	}
	if err == nil && c.Replay.OnlyRecorded && !repeats {
		err = refuse(CodeNewCall, "no earlier attempt has made this call")
	}
	if err = cmp.Or(err, d.checkExtraction(c)); err == nil {
		d.warnIfRepeatedByCaller(c)
	}
	return nil, err
}

// createStep adds the step of a call to its run.
func (d *decision) createStep(c *stepCall) (*state.Step, error) {
	r, run := c.SubmitStep, *d.Run(c.caller.Run)
	run.Steps++
	step := &state.Step{
		Run: run.ID, Number: run.Steps, Module: r.Module, Target: r.Target, Type: r.Type, Parent: c.caller.ID().String(),
		Request: r.Number, Group: r.Group, Arguments: c.resolved, CreatedAt: d.now, Requires: c.requires, Item: c.item.row(),
		MemoKey: c.key.String(), Alias: c.alias.String(), Once: r.Once, Items: r.Items, Streams: r.Streams, Memo: r.Options.Memo, Sent: r.Sent,
		Durable: !r.Once && (run.Durable || r.Durable && r.Type == state.TypeWorkflow), Reuses: r.Replay.Reuse, Cleanup: r.Cleanup,
	}
	step.Key, step.Unmatched = d.newStepKey(c), d.unmatchedFor(c)
	step.Trace = cmp.Or(r.Trace.Sanitized(), d.Step(c.caller.ID().StepID()).Trace)
	if c.caller.Session == state.ClientSession && r.Type == state.TypeWorkflow {
		step.Durable = r.Durable && !r.Once // as if it had been submitted
	}
	if err := setOptions(step, r.Options); err != nil {
		return nil, err
	}
	d.Put(&run)
	d.Put(step)
	if step.Number == 2 { // by its first call, a workflow has declared whether it is strict
		d.warnIfLessStrict(&run)
	}
	if c.key != "" && c.own {
		d.inheritCheckpoints(step, c.caller.Workspace)
	}
	return step, nil
}

// setOptions validates the options of a call and stores them in its step, whose arguments must
// already be set.
func setOptions(s *state.Step, o state.Options) (err error) {
	s.WaitFor, s.Recurrent, s.Cache = o.WaitFor, o.Recurrent, o.Cache
	if s.Delay, s.Timeout = max(o.Delay, 0), max(o.Timeout, 0); s.Delay > maxBackoff || s.Timeout > maxBackoff {
		return refuse(CodeBadRequest, "the delay is %d ms and the timeout %d ms: each must be at most 100 years", s.Delay, s.Timeout)
	}
	if s.Lease = o.Lease; s.Lease < 0 || s.Lease > MaxLease {
		return refuse(CodeBadRequest, "the lease is %d ms: use at most one year, or 0 for the mesh default", s.Lease)
	}
	if err := checkParams("wait_for", Params{Indexes: s.WaitFor}); err != nil {
		return err
	}
	if s.Retries, err = normalizeRetries(o.Retries); err != nil {
		return err
	}
	if s.DeferKey, err = deferKey(s, o.Defer); err != nil {
		return err
	}
	s.CacheKey, err = cacheKey(s)
	return err
}

func childResponse(s *state.Step) Response {
	e := state.ExecutionID{Run: s.Run, Step: s.Number, Attempt: 1}
	return Response{RunID: s.Run, StepID: s.ID().String(), ExecutionID: e.String(), Module: s.Module, Target: s.Target}
}

// liveExecution returns the execution if the session may act on its behalf. If it returns both an
// execution and an error, the execution belongs to the session but can no longer change anything.
// If it returns no execution, the session is fenced.
func (d *decision) liveExecution(session, execution string) (*state.Execution, error) {
	id, ok := state.ParseExecutionID(execution)
	if !ok {
		return nil, refuse(CodeBadRequest, "%q is not a valid execution ID", execution)
	}
	s := d.Session(session)
	if s == nil || s.State == state.SessionLost || d.archived(s.Workspace) {
		return nil, refuse(CodeFenced, "session %s was lost: its requests have no effect", session)
	}
	e := d.Execution(id)
	if e == nil || e.Session != session {
		return nil, refuse(CodeFenced, "execution %s was not assigned to session %s", execution, session)
	}
	if e.Result != nil && !d.streaming(e) {
		return e, refuse(CodeFenced, "execution %s already has a result (%s)", execution, e.Result.Type)
	}
	if d.isBeingCancelled(e) {
		return e, refuse(CodeCancelled, "execution %s is being cancelled", execution)
	}
	return e, nil
}

// RegisterGroup names a group of an execution's children.
type RegisterGroup struct {
	Session, Execution string
	ID                 int
	Name               string
}

func (r *RegisterGroup) session() *string { return &r.Session }

func (r *RegisterGroup) decide(d *decision) (Response, error) {
	e, err := d.liveExecution(r.Session, r.Execution)
	if err != nil {
		return Response{}, err
	}
	d.Put(&state.Group{Execution: e.ID().String(), ID: r.ID, Name: r.Name})
	return Response{}, nil
}

// AddDependency records what an execution waits for: executions, inputs and streams.
type AddDependency struct {
	Session, Execution string
	On                 []string
	// Requested lists calls whose failures it has received, as in state.Facts.
	Requested []string `codec:",omitempty"`
}

func (r *AddDependency) session() *string { return &r.Session }

func (r *AddDependency) decide(d *decision) (Response, error) {
	e, err := d.liveExecution(r.Session, r.Execution)
	if err != nil {
		return Response{}, err
	}
	for _, handle := range r.Requested {
		d.markRequested(e.Workspace, handle)
	}
	for _, dependency := range r.On {
		if id, ok := state.ParseStreamID(dependency); ok {
			if s := d.Stream(id); s != nil && d.Project(s.Workspace) == d.Project(e.Workspace) && !d.HasDependency(e.ID().String(), dependency) {
				d.Put(&state.Dependency{Execution: e.ID().String(), On: dependency})
			}
			continue
		}
		if err := d.requireUnpacked(e.Workspace, state.ExtractRunID(dependency)); err != nil {
			return Response{}, err
		}
		if !d.HasDependency(e.ID().String(), dependency) && (Visible(&d.View, e.Workspace, dependency) != nil || VisibleInput(&d.View, e.Workspace, dependency) != nil) {
			d.Put(&state.Dependency{Execution: e.ID().String(), On: dependency})
		}
	}
	return Response{}, nil
}
