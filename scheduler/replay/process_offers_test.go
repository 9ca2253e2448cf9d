package replay_test

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/replay"
)

// enqueue sends a request once the accepted offers are recorded.
func (p *process) enqueue(decide func()) {
	if p.offers == nil || p.offers.IsRecorded() {
		p.outbox = append(p.outbox, decide)
		return
	}
	p.deferred = append(p.deferred, decide)
	p.syncOffers()
}

// acceptOffer replies to a call from an offer, and reports whether there was one.
func (p *process) acceptOffer(c *replay.Call) bool {
	if p.offers == nil || p.calls > 1 || len(p.deferred) > 0 {
		return false
	}
	offer := p.offers.Accept(c.SubmitStep, 0)
	if offer == nil {
		return false
	}
	p.log("accepts the offer of " + offer.Execution)
	p.attempt.Call(c)
	reply := core.ReplyOf[calls.StepResponse]{Response: calls.StepResponse{ExecutionID: offer.Execution}}
	p.apply(p.attempt.CallReply(c, reply))
	c.Done(reply)
	return true
}

func (p *process) advanceOffers(execution string) {
	if id, ok := state.ParseExecutionID(execution); ok && p.offers != nil {
		p.offers.Advance(id.Step)
		p.syncOffers()
	}
}

func (p *process) syncOffers() {
	if p.offers == nil {
		return
	}
	r := p.offers.Request(0, len(p.deferred) > 0)
	if r == nil {
		return
	}
	p.outbox = append(p.outbox, func() {
		reply := p.w.commit(&calls.SaveCheckpoints{Session: session, Execution: p.id, Offers: r})[0]
		if !p.offers.Reply(reply.As[calls.CheckpointsResponse]()) {
			p.w.t.Fatalf("the offers that %s has accepted were refused: %v", p.id, reply.Err)
		}
		if p.offers.IsRecorded() {
			p.outbox = append(p.outbox, p.deferred...)
			p.deferred = nil
		}
		p.syncOffers()
	})
}
