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
func (e *execution) StartRun(req protocol.StartRunRequest, reply func(string, error)) {
	e.do(func() {
		r := &calls.StartRun{Execution: e.id, Module: req.Module, Target: req.Target, IdempotencyKey: req.IdempotencyKey, Transient: req.Transient, KeySinceRun: req.KeySinceRun,
			Priority: req.Priority, At: req.At, Labels: state.Labels{}, Trace: state.TraceContext(req.Trace), Signature: state.Signature(req.Signature)}
		if req.Requires != nil {
			r.Requires = new(state.Tags(req.Requires))
		}
		m := e.scope.Mask()
		r.Tenant = m.Text(req.Tenant)
		for name, value := range req.Labels {
			r.Labels[m.Text(name)] = m.Text(value)
		}
		for i, v := range req.Arguments {
			argument, err := e.scope.StoreValue(e.ctx, &v)
			if err != nil {
				reply("", fmt.Errorf("argument %d: %w", i, err))
				return
			}
			r.Arguments = append(r.Arguments, argument)
		}
		e.sendRequest(r, func(p core.Reply) {
			if p.Err != nil {
				reply("", &protocol.RequestError{Code: p.Err.Code, Message: p.Err.Message})
				return
			}
			reply(p.Response.RunID, nil)
		})
	})
}

// RevokeTasks revokes Celery tasks in the execution's workspace.
func (e *execution) RevokeTasks(req protocol.RevokeRequest, reply func(error)) {
	e.do(func() {
		e.sendRequest(&celery.RevokeTasks{Execution: e.id, IDs: req.IDs, Terminate: req.Terminate}, func(p core.Reply) {
			if p.Err != nil {
				reply(&protocol.RequestError{Code: p.Err.Code, Message: p.Err.Message})
				return
			}
			reply(nil)
		})
	})
}

// Workspace returns the name of the execution's workspace.
func (e *execution) Workspace() string { return e.assign.WorkspaceName }
