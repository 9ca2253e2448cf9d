package calls

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// StartRun starts a run on behalf of a running execution, in its workspace. Unlike a called
// workflow, the run inherits only the tenant, and is not cancelled with the execution. It shares
// idempotency keys with SubmitRun, so a client and an execution that race start only one run. It
// sets StartResponse.RunID.
type StartRun struct {
	Session, Execution string
	Module, Target     string
	Arguments          []state.Value
	IdempotencyKey     string // required: it also identifies duplicate requests
	// Transient reports that the key has no other purpose, so it need not outlast the execution.
	Transient bool `codec:",omitempty"`
	// KeySinceRun ignores a use of the key from before the execution's run was created.
	KeySinceRun bool `codec:",omitempty"`
	// Priority and Requires replace the registered options, if they are not nil.
	Priority *int
	Requires *state.Tags
	At       int64 // as in SubmitRun
	Labels   state.Labels
	// Trace is as in state.Step.
	Trace state.TraceContext `codec:",omitempty"`
	// Signature is as in core.SubmitRun.
	Signature state.Signature `codec:",omitempty"`
	// Tenant replaces the tenant of the execution's run, unless it is "".
	Tenant string `codec:",omitempty"`
}

// StartResponse identifies the run that StartRun has started or found.
type StartResponse struct {
	RunID string `codec:"r,omitempty"`
}

const maxIdempotencyKeyBytes = 200

func (r *StartRun) SessionField() *string { return &r.Session }

func (r *StartRun) Decide(d *core.Decision) (StartResponse, error) {
	caller, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return StartResponse{}, err
	}
	if r.IdempotencyKey == "" || len(r.IdempotencyKey) > maxIdempotencyKeyBytes {
		return StartResponse{}, core.Refuse(core.CodeBadRequest, "the idempotency key must have 1 to %d bytes",
			maxIdempotencyKeyBytes)
	}
	submit := &core.SubmitRun{Workspace: caller.Workspace, Module: r.Module, Target: r.Target, Arguments: r.Arguments,
		Options: state.Options{Priority: r.Priority}, IdempotencyKey: r.IdempotencyKey, At: r.At, Labels: r.Labels, Trace: r.Trace, Signature: r.Signature,
		Tenant: cmp.Or(r.Tenant, d.Run(caller.Run).Tenant)}
	if r.Requires != nil {
		submit.Requires, submit.Given = *r.Requires, []string{"Requires"}
	}
	key, err := submit.KeyRecord(d)
	if err != nil {
		return StartResponse{}, err
	}
	isIgnored := r.KeySinceRun && key.ExpiresAt-core.IdempotencyWindow < d.Run(caller.Run).CreatedAt
	if key.Result != "" && !isIgnored {
		return StartResponse{RunID: key.Result}, nil
	}
	if d.Workflow(caller.Workspace, r.Module, r.Target) == nil {
		return StartResponse{}, core.Refuse(core.CodeNotFound, "workflow %s/%s is not registered in this workspace",
			r.Module, r.Target)
	}
	if err := submit.Check(d); err != nil {
		return StartResponse{}, err
	}
	run, err := submit.Start(d, nil)
	if err != nil {
		return StartResponse{}, err
	}
	if d.OnceGap(caller.Workspace).Includes(d.Run(caller.Run)) {
		started := *d.Run(run)
		started.InOnceGap = true
		d.Put(&started)
	}
	repeater := ""
	if r.Transient {
		repeater = r.Execution
	}
	return StartResponse{RunID: run}, submit.RecordKey(d, run, repeater)
}
