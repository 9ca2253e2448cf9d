package agent

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/replay"
)

// submitter submits the calls of an execution: to the leader, as inline calls, or by accepting an
// offer.
type submitter struct {
	*assignment
	status  *status
	history *history
	cleanup *cleanup
	effects *effects
	values  *executionValues
	offers  *offerGate
	outbox  *outbox
	writers *streamWriters
	once    *onceClaims
	stopper *stopper
	replay  *replayer
	numbers *callNumbers
	inline  *inlineCalls

	// sameNode holds the calls that only this node may run, by execution ID. mu guards it.
	sameNode map[string]bool
}

// Submit submits a call. An execution's requests are sent in order, without waiting for earlier
// ones to commit.
func (s *submitter) Submit(req protocol.SubmitRequest, reply func(protocol.SubmitReply, error)) {
	received := time.Now()
	r := newSubmitStep(req)
	r.Parent = s.id
	if h := s.assign.History; h != nil {
		r.FormerModule = state.FormerModule(h.Moved, r.Module, r.Target)
	}
	hints, optionsErr := readOptions(r, req.Options)
	optionsErr = cmp.Or(optionsErr, setSentCode(r, req, s.sentCode()))
	r.Inline = req.Inline && s.assign.Inline
	if req.Started {
		s.inline.noteStartedCall(req)
	}
	s.effects.do(func() {
		if optionsErr != nil {
			reply(protocol.SubmitReply{}, optionsErr)
			return
		}
		if r.Cleanup && s.stopper.stopCleanup() {
			return
		}
		for i, v := range req.Arguments {
			arg, err := s.values.scope.StoreValue(s.ctx, &v)
			if err != nil {
				reply(protocol.SubmitReply{}, &protocol.RequestError{Code: "submit_error", Message: fmt.Sprintf("argument %d: %v", i, err)})
				return
			}
			r.Arguments = append(r.Arguments, arg)
		}
		r.Item = newItemCall(req.Item, s.values.scope.Mask())
		s.numbers.numberCall(r, req.Iteration)
		r.Identity = s.numbers.identityOf(r, req.CallOrigin)
		if s.assign.RunDurable {
			hints.Map, r.Replay.Map = mapOf(r.Identity, req.Part)
		}
		if s.acceptOffer(r, hints, reply) {
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if r.Inline {
			inline := s.inline.inlineCallLocked(req)
			inline.step = r
			s.inline.submitInlineLocked(inline, hints, reply)
			return
		}
		s.outbox.callStartedLocked()
		s.replay.callLocked(r, hints, func(p core.ReplyOf[calls.StepResponse]) {
			s.outbox.callCompleted()
			if p.Err != nil {
				reply(protocol.SubmitReply{}, &protocol.RequestError{Code: "submit_error", Message: p.Err.Message})
				return
			}
			if p.Response.Stop != "" {
				s.effects.do(func() { s.stopper.failChanged(p.Response.Stop) })
				return
			}
			if r.SameNode {
				s.markSameNode(p.Response.ExecutionID)
			}
			s.cfg.Trace.RecordAt(p.Response.ExecutionID, "submit_received", received)
			reply(protocol.SubmitReply{ExecutionID: p.Response.ExecutionID, Module: p.Response.Module, Target: p.Response.Target}, nil)
		})
	})
}

// newSubmitStep returns the request for a call, without its caller, options and arguments.
func newSubmitStep(req protocol.SubmitRequest) *calls.SubmitStep {
	return &calls.SubmitStep{Number: req.Number, Module: req.Module, Target: req.Target, Type: state.TargetType(req.Type),
		Given: query.ExplicitOptions(slices.Values(req.Fields))}
}

// markSameNode records a call that only this node may run.
func (s *submitter) markSameNode(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sameNode == nil {
		s.sameNode = map[string]bool{}
	}
	s.sameNode[id] = true
}

// acceptOffer replies to a call from an offer, and reports whether there was one. It is called only from
// the effects queue.
func (s *submitter) acceptOffer(
	r *calls.SubmitStep, hints replay.CallHints, reply func(protocol.SubmitReply, error),
) bool {
	if s.offers.state == nil || s.cleanup.interruption != nil {
		return false
	}
	s.mu.Lock()
	var offer *calls.Offer
	if s.mayAcceptOffersLocked() {
		offer = s.offers.acceptLocked(r)
	}
	if offer == nil {
		s.mu.Unlock()
		return false
	}
	c := &replay.Call{SubmitStep: r, CallHints: hints}
	c.Done = func(core.ReplyOf[calls.StepResponse]) {
		out := protocol.SubmitReply{ExecutionID: offer.Execution, Module: r.Module, Target: r.Target}
		out.Outcome = s.offeredOutcome(offer)
		reply(out, nil)
	}
	s.history.attempt.Call(c) // its only decision is to send c
	s.mu.Unlock()
	response := calls.StepResponse{ExecutionID: offer.Execution}
	s.replay.handleCallReply(c, core.ReplyOf[calls.StepResponse]{Response: response})
	return true
}

// mayAcceptOffersLocked reports whether the call would overtake no other, and another attempt can replace
// this one at no cost.
func (s *submitter) mayAcceptOffersLocked() bool {
	isNext := s.outbox.pendingCalls == 0 && len(s.offers.state.deferred) == 0
	isEnding := s.status.reported || s.status.aborted || s.status.sessionLost || s.status.suspending || s.status.migrating || s.status.timedOut
	hasLocalWork := len(s.writers.writes) > 0 || len(s.sameNode) > 0 || len(s.inline.calls) > 0
	return isNext && !isEnding && !hasLocalWork && !s.once.isOnce.Load()
}

// offeredOutcome returns the outcome of an offer, or nil if the process has to wait for it as usual.
func (s *submitter) offeredOutcome(offer *calls.Offer) *protocol.Outcome {
	if offer.Value == nil {
		return nil
	}
	out, err := s.values.outcome(0, &state.Result{Type: state.ResultValue, Value: offer.Value})
	if err != nil {
		return nil
	}
	out.At = offer.At
	return out
}
