package agent

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/celery"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// StartRun starts a run that is independent of the execution.
func (rl *relay) StartRun(req protocol.StartRunRequest, reply func(string, error)) {
	rl.effects.do(func() {
		r := &calls.StartRun{Execution: rl.id, Module: req.Module, Target: req.Target, IdempotencyKey: req.IdempotencyKey, Transient: req.Transient, KeySinceRun: req.KeySinceRun,
			Priority: req.Priority, At: req.At, Labels: state.Labels{}, Trace: state.TraceContext(req.Trace), Signature: state.Signature(req.Signature)}
		if req.Requires != nil {
			r.Requires = new(state.Tags(req.Requires))
		}
		m := rl.values.scope.Mask()
		r.Tenant = m.Text(req.Tenant)
		for name, value := range req.Labels {
			r.Labels[m.Text(name)] = m.Text(value)
		}
		for i, v := range req.Arguments {
			argument, err := rl.values.scope.StoreValue(rl.ctx, &v)
			if err != nil {
				reply("", fmt.Errorf("argument %d: %w", i, err))
				return
			}
			r.Arguments = append(r.Arguments, argument)
		}
		rl.outbox.sendRequest(r, func(decided core.Reply) {
			p := decided.To(r)
			if p.Err != nil {
				reply("", &protocol.RequestError{Code: p.Err.Code, Message: p.Err.Message})
				return
			}
			reply(p.Response.RunID, nil)
		})
	})
}

// RevokeTasks revokes Celery tasks in the execution's workspace.
func (rl *relay) RevokeTasks(req protocol.RevokeRequest, reply func(error)) {
	rl.effects.do(func() {
		rl.outbox.sendRequest(&celery.RevokeTasks{Execution: rl.id, IDs: req.IDs, Terminate: req.Terminate}, func(p core.Reply) {
			if p.Err != nil {
				reply(&protocol.RequestError{Code: p.Err.Code, Message: p.Err.Message})
				return
			}
			reply(nil)
		})
	})
}

// Workspace returns the name of the execution's workspace.
func (rl *relay) Workspace() string { return rl.assign.WorkspaceName }
