package agent

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// relay serves the requests that need no state in the agent. It converts each for the leader or the
// blob store, and passes the reply on.
type relay struct {
	*assignment
	effects *effects
	values  *executionValues
	outbox  *outbox
}

// Cancel cancels inputs, and other executions together with their descendants.
func (rl *relay) Cancel(req protocol.CancelRequest, reply func(error)) {
	rl.effects.do(func() {
		handles := cancelHandles(req.Handles)
		rl.outbox.cancelHandles(handles, reply)
	})
}

// RejectCached turns a cache hit into a miss.
func (rl *relay) RejectCached(req protocol.RejectRequest, reply func(protocol.RejectReply, error)) {
	rl.effects.do(func() {
		r := &calls.RejectCached{
			Execution:   rl.id,
			Handle:      req.Handle,
			Reason:      rl.values.scope.Mask().Text(req.Reason),
			ListSimilar: req.ListSimilar,
		}
		rl.outbox.sendRequest(r, func(decided core.Reply) {
			p := decided.To(r)
			if p.Err != nil {
				reply(protocol.RejectReply{}, &protocol.RequestError{Code: "cache_error", Message: p.Err.Message})
				return
			}
			out := protocol.RejectReply{Replacement: p.Response.ExecutionID}
			if similar := p.Response.Executions; similar != nil {
				out.Similar = similar.IDs
			}
			reply(out, nil)
		})
	})
}

// Group names a group of calls.
func (rl *relay) Group(id int, name string) {
	rl.effects.do(func() {
		rl.outbox.sendRequest(&calls.RegisterGroup{Execution: rl.id, ID: id, Name: rl.values.scope.Mask().Text(name)}, nil)
	})
}

// Label sets labels on the run.
func (rl *relay) Label(labels map[string]string, reply func(error)) {
	rl.effects.do(func() {
		m := rl.values.scope.Mask()
		redacted := state.Labels{}
		for name, value := range labels {
			redacted[m.Text(name)] = m.Text(value)
		}
		rl.outbox.sendRequest(&runs.LabelRun{Execution: rl.id, Labels: redacted}, func(p core.Reply) {
			if p.Err != nil {
				reply(&protocol.RequestError{Code: "label_error", Message: p.Err.Message})
				return
			}
			reply(nil)
		})
	})
}

// ReadTime records that the function has read its scheduled time. The request precedes its result.
func (rl *relay) ReadTime() {
	rl.effects.do(func() { rl.outbox.sendRequest(&schedules.ReadTime{Execution: rl.id}, nil) })
}

// KeepLimits records the keep_limits option. The function waits for the leader only if it relies on
// its limits: a mesh that refuses the option releases them anyway.
func (rl *relay) KeepLimits(keep bool, reply func(error)) {
	rl.effects.do(func() {
		r := &executions.KeepLimits{Execution: rl.id, Keep: keep}
		if !keep {
			rl.outbox.sendRequest(r, nil)
			reply(nil)
			return
		}
		rl.outbox.sendRequest(r, func(p core.Reply) {
			if p.Err != nil {
				reply(&protocol.RequestError{Code: "keep_limits_error", Message: p.Err.Message})
				return
			}
			reply(nil)
		})
	})
}
