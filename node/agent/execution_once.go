package agent

import (
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// ClaimOnce asks the leader whether a function with the once option may run.
func (e *execution) ClaimOnce(req pyexec.OnceRequest, reply func(pyexec.OnceReply, error)) {
	e.do(func() {
		if e.mask.Load().Text(req.Key) != req.Key {
			reply(pyexec.OnceReply{}, &pyexec.RequestError{Code: calls.CodeOnceRefused, Message: "its key contains a secret, but keys are visible to everyone who can read the workspace"})
			return
		}
		e.sendRequest(&calls.ClaimOnce{Execution: e.id, Key: req.Key, Arguments: req.Arguments}, func(p core.Reply) {
			if p.Err == nil {
				reply(pyexec.OnceReply{IdempotencyKey: p.Response.Key}, nil)
				return
			}
			message := p.Err.Message
			if p.Err.Hint != "" {
				message += "\n" + p.Err.Hint
			}
			reply(pyexec.OnceReply{}, &pyexec.RequestError{Code: p.Err.Code, Message: message})
		})
	})
}
