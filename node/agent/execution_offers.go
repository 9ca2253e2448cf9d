package agent

import (
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/replay"
)

// This file drives replay.Offers. See "Matching without the leader" in scheduler/replay/DESIGN.md.

// recordOffersAfter is how long accepted offers wait for a request that records them.
const recordOffersAfter = 100 * time.Millisecond

// offerGate requests and records the offers of a replay. Until the accepted ones are recorded, it
// holds back all other requests of the execution.
type offerGate struct {
	*assignment
	status *status
	leader leaderLink
	agent  aborter

	// state is nil unless the execution replays calls. It is set before the execution starts.
	state *offers
}

// offers is the state of a replay that matches calls itself. It is guarded by mu.
type offers struct {
	*replay.Offers
	// deferred sends the requests that wait until the accepted offers are recorded, in order.
	deferred []func()
	timer    Timer // nil unless it is running
	// isRefused reports that the attempt has used a result that was replaced meanwhile.
	isRefused bool
}

// requestOffersLocked requests the first offers, if the attempt can use any.
func (g *offerGate) requestOffersLocked(step int) {
	if !g.assign.StepDurable {
		return
	}
	if o := replay.NewOffers(step, g.assign.History); o != nil {
		g.state = &offers{Offers: o}
		g.syncOffersLocked(false)
	}
}

// acceptLocked returns the offer that matches a call, or nil. It is recorded with the next request,
// or after recordOffersAfter.
func (g *offerGate) acceptLocked(r *calls.SubmitStep) *calls.Offer {
	offer := g.state.Accept(r, g.cfg.Clock())
	if offer != nil && g.state.timer == nil {
		g.state.timer = g.cfg.AfterFunc(recordOffersAfter, g.recordOffers)
	}
	return offer
}

// advanceOffersLocked is called with the execution that a call has received.
func (g *offerGate) advanceOffersLocked(execution string) {
	if g.state == nil {
		return
	}
	id, _ := state.ParseExecutionID(execution)
	g.state.Advance(id.Step)
	g.syncOffersLocked(false)
}

func (g *offerGate) recordOffers() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.state.timer = nil
	g.syncOffersLocked(true)
}

// awaitsOffersLocked reports whether a request must be passed to deferLocked instead of being sent.
func (g *offerGate) awaitsOffersLocked() bool {
	return g.state != nil && (g.state.isRefused || !g.state.IsRecorded())
}

// deferLocked calls send once the accepted offers are recorded, or never if they are refused.
func (g *offerGate) deferLocked(send func()) {
	if !g.state.isRefused {
		g.state.deferred = append(g.state.deferred, send)
		g.syncOffersLocked(true)
	}
}

// syncOffersLocked sends the request that is due, if any. With flush, that includes all accepted offers.
func (g *offerGate) syncOffersLocked(flush bool) {
	if g.status.sessionLost || g.status.aborted || g.state.isRefused {
		return
	}
	if r := g.state.Request(g.cfg.Clock(), flush); r != nil {
		g.leader.sendRequestLocked(
			&calls.SaveCheckpoints{Session: g.leader.sessionLocked(), Execution: g.id, Offers: r},
			g.handleOffers,
		)
	}
}

func (g *offerGate) handleOffers(p core.Reply) {
	g.mu.Lock()
	defer g.mu.Unlock()
	o := g.state
	if !o.Reply(p.As[calls.CheckpointsResponse]()) {
		g.handleRefusedOffersLocked(p.Err)
		return
	}
	g.syncOffersLocked(len(o.deferred) > 0 || o.timer == nil)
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
func (g *offerGate) handleRefusedOffersLocked(refusal *core.Error) {
	g.state.isRefused = true
	g.state.deferred = nil
	if g.status.sessionLost || g.status.aborted {
		return
	}
	if refusal != nil && (refusal.Code == core.CodeFenced || refusal.Code == core.CodeCancelled) {
		return // the leader ends the attempt, and decides whether it may unwind
	}
	g.status.suspending = true
	r := &executions.Suspend{Session: g.leader.sessionLocked(), Execution: g.id, Replays: true}
	g.leader.sendRequestLocked(r, func(core.Reply) { g.agent.abort(g.id) })
}
