package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

// StartRun starts a run on behalf of a running execution, in its workspace. Unlike a called
// workflow, the run inherits nothing from the execution and is not cancelled with it. It shares
// idempotency keys with SubmitRun, so a client and an execution that race start only one run. It
// sets Response.RunID.
type StartRun struct {
	Session, Execution string
	Module, Target     string
	Arguments          []state.Value
	IdempotencyKey     string // required: it also identifies duplicate requests
	// Transient reports that the key has no other purpose, so it need not outlast the execution.
	Transient bool `codec:",omitempty"`
	// Priority and Requires replace the registered options, if they are not nil.
	Priority *int
	Requires *state.Tags
	At       int64 // as in SubmitRun
	Labels   state.Labels
	// Trace is as in state.Step.
	Trace state.TraceContext `codec:",omitempty"`
}

const maxIdempotencyKeyBytes = 200

func (r *StartRun) session() *string { return &r.Session }

func (r *StartRun) decide(d *decision) (Response, error) {
	caller, err := d.liveExecution(r.Session, r.Execution)
	if err != nil {
		return Response{}, err
	}
	if r.IdempotencyKey == "" || len(r.IdempotencyKey) > maxIdempotencyKeyBytes {
		return Response{}, refuse(CodeBadRequest, "the idempotency key must have 1 to %d bytes", maxIdempotencyKeyBytes)
	}
	submit := &SubmitRun{Workspace: caller.Workspace, Module: r.Module, Target: r.Target, Arguments: r.Arguments,
		Options: state.Options{Priority: r.Priority}, IdempotencyKey: r.IdempotencyKey, At: r.At, Labels: r.Labels, Trace: r.Trace}
	if r.Requires != nil {
		submit.Requires, submit.Given = *r.Requires, []string{"Requires"}
	}
	if run := submit.runWithKey(d); run != "" {
		return Response{RunID: run}, nil
	}
	if d.Workflow(caller.Workspace, r.Module, r.Target) == nil {
		return Response{}, refuse(CodeNotFound, "workflow %s/%s is not registered in this workspace", r.Module, r.Target)
	}
	if err := submit.check(d); err != nil {
		return Response{}, err
	}
	run, err := submit.start(d, nil)
	if err != nil {
		return Response{}, err
	}
	if r.Transient && state.FeatureCallerKeys.Committed(&d.View) {
		d.Put(&state.Request{Kind: state.RequestIdempotency, Workspace: caller.Workspace, ID: r.IdempotencyKey, Result: run,
			ExpiresAt: d.now + RequestWindow, Caller: r.Execution})
	} else {
		submit.recordKey(d, run)
	}
	return Response{RunID: run}, nil
}

// expireRequest deletes a deduplication record. If its caller could still repeat the request, as
// after a long partition, it becomes an ordinary idempotency key instead.
func (d *decision) expireRequest(r *state.Request) {
	if id, ok := state.ParseExecutionID(r.Caller); ok {
		if e := d.Execution(id); e != nil && (e.Result == nil || d.streaming(e)) {
			extended := *r
			extended.Caller, extended.ExpiresAt = "", d.now+IdempotencyWindow
			d.Put(&extended)
			return
		}
	}
	d.Delete(r)
}
