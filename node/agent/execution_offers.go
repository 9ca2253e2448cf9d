package agent

import (
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/replay"
)

// This file drives replay.Offers. See "Matching without the leader" in scheduler/replay/DESIGN.md.

// recordOffersAfter is how long accepted offers wait for a request that records them.
const recordOffersAfter = 100 * time.Millisecond

// offers is the state of a replay that matches calls itself. It is guarded by a.mu.
type offers struct {
	*replay.Offers
	// deferred sends the requests that wait until the accepted offers are recorded, in order.
	deferred []func()
	timer    Timer // nil unless it is running
	// isRefused reports that the attempt has used a result that was replaced meanwhile.
	isRefused bool
}

// requestOffersLocked requests the first offers, if the attempt can use any.
func (e *execution) requestOffersLocked(step int) {
	if !e.assign.StepDurable {
		return
	}
	if o := replay.NewOffers(step, e.assign.History); o != nil {
		e.offers = &offers{Offers: o}
		e.syncOffersLocked(false)
	}
}

// acceptOffer replies to a call from an offer, and reports whether there was one. It is called only from
// the effects queue.
func (e *execution) acceptOffer(
	r *calls.SubmitStep, hints replay.CallHints, reply func(protocol.SubmitReply, error),
) bool {
	if e.offers == nil || e.cleanup.interruption != nil {
		return false
	}
	e.a.mu.Lock()
	var offer *core.Offer
	if e.mayAcceptOffersLocked() {
		offer = e.offers.Accept(r, e.a.Clock())
	}
	if offer == nil {
		e.a.mu.Unlock()
		return false
	}
	c := &replay.Call{SubmitStep: r, CallHints: hints}
	c.Done = func(core.Reply) {
		out := protocol.SubmitReply{ExecutionID: offer.Execution, Module: r.Module, Target: r.Target}
		out.Outcome = e.offeredOutcome(offer)
		reply(out, nil)
	}
	e.history.attempt.Call(c) // its only decision is to send c
	if e.offers.timer == nil {
		e.offers.timer = e.a.AfterFunc(recordOffersAfter, e.recordOffers)
	}
	e.a.mu.Unlock()
	e.handleCallReply(c, core.Reply{Response: core.Response{ExecutionID: offer.Execution}})
	return true
}

// mayAcceptOffersLocked reports whether the call would overtake no other, and another attempt can replace
// this one at no cost.
func (e *execution) mayAcceptOffersLocked() bool {
	isNext := e.calls == 0 && len(e.offers.deferred) == 0
	isEnding := e.reported || e.aborted || e.sessionLost || e.suspending || e.migrating || e.timedOut
	hasLocalWork := len(e.writes) > 0 || len(e.sameNode) > 0 || len(e.inline) > 0
	return isNext && !isEnding && !hasLocalWork && !e.isOnce.Load()
}

// offeredOutcome returns the outcome of an offer, or nil if the process has to wait for it as usual.
func (e *execution) offeredOutcome(offer *core.Offer) *protocol.Outcome {
	if offer.Value == nil {
		return nil
	}
	out, err := e.outcome(0, &state.Result{Type: state.ResultValue, Value: offer.Value})
	if err != nil {
		return nil
	}
	out.At = offer.At
	return out
}

// advanceOffersLocked is called with the execution that a call has received.
func (e *execution) advanceOffersLocked(execution string) {
	if e.offers == nil {
		return
	}
	id, _ := state.ParseExecutionID(execution)
	e.offers.Advance(id.Step)
	e.syncOffersLocked(false)
}

func (e *execution) recordOffers() {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	e.offers.timer = nil
	e.syncOffersLocked(true)
}

// awaitsOffersLocked reports whether a request must be passed to deferLocked instead of being sent.
func (e *execution) awaitsOffersLocked() bool {
	return e.offers != nil && (e.offers.isRefused || !e.offers.IsRecorded())
}

// deferLocked calls send once the accepted offers are recorded, or never if they are refused.
func (e *execution) deferLocked(send func()) {
	if !e.offers.isRefused {
		e.offers.deferred = append(e.offers.deferred, send)
		e.syncOffersLocked(true)
	}
}

// syncOffersLocked sends the request that is due, if any. With flush, that includes all accepted offers.
func (e *execution) syncOffersLocked(flush bool) {
	if e.sessionLost || e.aborted || e.offers.isRefused {
		return
	}
	if r := e.offers.Request(e.a.Clock(), flush); r != nil {
		e.a.sendRequestLocked(&calls.SaveCheckpoints{Session: e.a.session, Execution: e.id, Offers: r}, e.handleOffers)
	}
}

func (e *execution) handleOffers(p core.Reply) {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	o := e.offers
	if !o.Reply(p) {
		e.handleRefusedOffersLocked(p.Err)
		return
	}
	e.syncOffersLocked(len(o.deferred) > 0 || o.timer == nil)
	if o.IsRecorded() {
		deferred := o.deferred
		o.deferred = nil
		for _, send := range deferred {
			send()
		}
	}
}

// handleRefusedOffersLocked ends an attempt whose accepted offers were not recorded. It has changed
// nothing since the first of them, so the next attempt replays it like one that has crashed there.
func (e *execution) handleRefusedOffersLocked(refusal *core.Error) {
	e.offers.isRefused = true
	e.offers.deferred = nil
	if e.sessionLost || e.aborted {
		return
	}
	if refusal != nil && (refusal.Code == core.CodeFenced || refusal.Code == core.CodeCancelled) {
		return // the leader ends the attempt, and decides whether it may unwind
	}
	e.suspending = true
	r := &executions.Suspend{Session: e.a.session, Execution: e.id, Replays: true}
	e.a.sendRequestLocked(r, func(core.Reply) { e.a.abort(e.id) })
}
