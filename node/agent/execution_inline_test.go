package agent

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// A refused offer ends the attempt, which would discard the result of a step that has run.
func TestNoOfferIsAcceptedDuringAnInlineStep(t *testing.T) {
	e := newIdleExecution(t)
	e.offers.state = &offers{}
	if !e.submitter.mayAcceptOffersLocked() {
		t.Fatal("an idle execution accepts no offer")
	}
	e.inline.calls = map[int64]*inlineCall{1: {isRunning: true}}
	if e.submitter.mayAcceptOffersLocked() {
		t.Error("an offer is accepted while a step runs")
	}
}

func TestOnlyTheFirstStepFollowsAnObservation(t *testing.T) {
	e := newIdleExecution(t)
	e.inline.history = &history{}
	for _, c := range []struct {
		replayed                    []state.Observation
		observedBefore, lastNewStep int64
		want                        bool
	}{
		{nil, 0, 0, false},
		{nil, 3, 2, true},
		{nil, 3, 3, false},
		{[]state.Observation{{Kind: state.ObservedNow}}, 0, 0, true},
		{[]state.Observation{{Kind: state.ObservedNow}}, 0, 1, false},
	} {
		e.assign = &wire.Assign{History: &calls.History{Observations: c.replayed}}
		e.inline.history.observedBefore = c.observedBefore
		e.inline.lastNewStep = c.lastNewStep
		if got := e.inline.followsObservationLocked(); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
