package agent

import (
	"cmp"
	"sync/atomic"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/once"
)

// onceClaims claims the key of a function with the once option, and knows whether its effect may be
// repeated.
type onceClaims struct {
	*assignment
	status  *status
	effects *effects
	values  *executionValues
	outbox  *outbox

	isOnce     atomic.Bool // the execution has asked for a once key
	hasReadKey atomic.Bool // it has read its idempotency key
	isSilent   atomic.Bool // its process announces its first possible effect, and has not done so
}

// ClaimOnce asks the leader whether a function with the once option may run.
func (oc *onceClaims) ClaimOnce(req protocol.OnceRequest, reply func(protocol.OnceReply, error)) {
	oc.isSilent.Store(req.Announces)
	oc.effects.do(func() {
		if err := oc.checkOnceKey(req.Key); err != nil {
			reply(protocol.OnceReply{}, err)
			return
		}
		oc.isOnce.Store(true)
		claim := &once.ClaimOnce{Execution: oc.id, Key: req.Key, Arguments: req.Arguments, Parameters: req.Parameters,
			ComparesSome: req.ComparesSome, AllArguments: req.AllArguments, SimilarKeys: req.SimilarKeys, Window: req.Window}
		claim.Signature, claim.Digests, claim.StopsCallers = state.Signature(req.Signature), req.Digests, req.StopsCallers
		oc.outbox.sendRequest(claim, func(decided core.Reply) {
			p := decided.To(claim)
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

// MayHaveEffect records that the process has announced something that could be an effect.
func (oc *onceClaims) MayHaveEffect() { oc.isSilent.Store(false) }

// UndoOnce ends a generation of a key.
func (oc *onceClaims) UndoOnce(req protocol.UndoRequest, reply func(error)) {
	oc.effects.do(func() {
		if err := oc.checkOnceKey(req.Key); err != nil {
			reply(err)
			return
		}
		undo := &once.UndoOnceInTask{Execution: oc.id, Key: req.Key, Generation: req.Generation}
		oc.outbox.sendRequest(undo, func(p core.Reply) { reply(onceError(p.Err)) })
	})
}

func (oc *onceClaims) checkOnceKey(key string) error {
	if oc.values.scope.Mask().Text(key) == key {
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

// mustDeliverLocked reports whether the value with which the function returns now is such a value. One
// that follows an abort may be the work of a handler. The caller must hold mu.
func (oc *onceClaims) mustDeliverLocked() bool {
	return (oc.isOnce.Load() || oc.assign.Once) && !oc.status.aborted && !oc.status.sessionLost
}

// isIrreplaceable reports whether a kill would leave its key unknown. See query.IsSafeToLose.
func (oc *onceClaims) isIrreplaceable() bool {
	return oc.isOnce.Load() && !oc.assign.CanRelease && (oc.assign.Once || !oc.hasReadKey.Load())
}

// noteKeyRead records that the function has read its idempotency key.
func (oc *onceClaims) noteKeyRead() { oc.hasReadKey.Store(true) }
