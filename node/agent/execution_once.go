package agent

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/once"
)

// ClaimOnce asks the leader whether a function with the once option may run.
func (e *execution) ClaimOnce(req protocol.OnceRequest, reply func(protocol.OnceReply, error)) {
	e.do(func() {
		if err := e.checkOnceKey(req.Key); err != nil {
			reply(protocol.OnceReply{}, err)
			return
		}
		e.isOnce.Store(true)
		claim := &once.ClaimOnce{Execution: e.id, Key: req.Key, Arguments: req.Arguments, Parameters: req.Parameters,
			ComparesSome: req.ComparesSome, AllArguments: req.AllArguments, SimilarKeys: req.SimilarKeys, Window: req.Window}
		claim.Signature, claim.Digests, claim.StopsCallers = state.Signature(req.Signature), req.Digests, req.StopsCallers
		e.sendRequest(claim, func(p core.Reply) {
			permit := protocol.OnceReply{IdempotencyKey: p.Response.Key}
			if answer := p.Response.Once; answer != nil {
				permit.Generation = answer.Generation
				permit.Repeats = answer.Repeats
				p.Err = cmp.Or(p.Err, answer.Refusal)
			}
			reply(permit, onceError(p.Err))
		})
	})
}

// UndoOnce ends a generation of a key.
func (e *execution) UndoOnce(req protocol.UndoRequest, reply func(error)) {
	e.do(func() {
		if err := e.checkOnceKey(req.Key); err != nil {
			reply(err)
			return
		}
		undo := &once.UndoOnceInTask{Execution: e.id, Key: req.Key, Generation: req.Generation}
		e.sendRequest(undo, func(p core.Reply) { reply(onceError(p.Err)) })
	})
}

func (e *execution) checkOnceKey(key string) error {
	if e.scope.Mask().Text(key) == key {
		return nil
	}
	return &protocol.RequestError{
		Code:    once.CodeOnceRefused,
		Message: "its key contains a secret, but keys are visible to everyone who can read the workspace",
	}
}

// onceError converts a refusal, which may be nil, to an error for Python.
func onceError(refusal *core.Error) error {
	if refusal == nil {
		return nil
	}
	message := refusal.Message
	if refusal.Hint != "" {
		message += "\n" + refusal.Hint
	}
	return &protocol.RequestError{Code: refusal.Code, Message: message}
}
