package agent

import (
	"fmt"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/variables"
)

// State reads or writes a variable. If another run holds its lock, the reply has a handle to wait
// for instead.
func (rl *relay) State(req protocol.StateRequest, reply func(protocol.StateReply, error)) {
	rl.effects.do(func() {
		if rl.values.scope.Mask().Text(req.Name) != req.Name {
			reply(protocol.StateReply{}, fmt.Errorf("a state name must not contain a secret"))
			return
		}
		var r core.RequestFor[variables.AccessResponse] = &variables.ReadVariable{
			Execution: rl.id,
			Number:    req.Number,
			Name:      req.Name,
			Peek:      req.Peek,
			Replays:   req.ReplayOf,
			Prepare:   req.Prepare,
		}
		if req.Value != nil {
			value, err := rl.values.scope.StoreValue(rl.ctx, req.Value)
			if err != nil {
				reply(protocol.StateReply{}, fmt.Errorf("state %s: %w", req.Name, err))
				return
			}
			r = &variables.WriteVariable{Execution: rl.id, Number: req.Number, Name: req.Name, Value: value}
		}
		rl.outbox.sendRequest(r, func(p core.Reply) {
			go func() { reply(rl.stateReply(req.Name, p.To(r))) }() // it may have to fetch blobs
		})
	})
}

func (rl *relay) stateReply(name string, p core.ReplyOf[variables.AccessResponse]) (protocol.StateReply, error) {
	switch {
	case p.Err == nil:
	case p.Err.Code == core.CodeBadRequest || p.Err.Code == core.CodeTooLarge: // a retry cannot help
		return protocol.StateReply{}, &protocol.RequestError{Code: "state_refused", Message: p.Err.Message}
	default:
		return protocol.StateReply{}, &protocol.RequestError{Code: "state_error", Message: p.Err.Message}
	}
	variable := p.Response.Variable
	out := protocol.StateReply{Wait: variable.Wait, Suspend: variable.Suspend, FromClient: variable.FromClient, ReadID: variable.Read}
	out.Pending = variable.Pending
	out.Unread = variable.Unread
	out.UnreadTarget = variable.UnreadTarget
	if variable.Value != nil {
		value, err := rl.values.scope.LoadValue(rl.ctx, variable.Value)
		if err != nil {
			return protocol.StateReply{}, fmt.Errorf("state %s: %w", name, err)
		}
		out.Value = &value
	}
	return out, nil
}
