package replay

import (
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// minOfferedCalls is the length of the shortest history for which offers save a commit.
	minOfferedCalls = 3
	// firstPageSize is small, so that a replay that jumps around in its history wastes little.
	firstPageSize = 16
	// offerLifetime is how long after its request an offer may be accepted.
	offerLifetime = time.Second
)

// Offers matches the calls of an attempt with the leader's offers, and decides which ones to request
// next. It holds two pages of them. It is not safe for concurrent use. See DESIGN.md.
type Offers struct {
	caller state.Execution // only what calls.OfferKey reads
	steps  []int           // the recorded calls, sorted
	// position is the index in steps of the call that is expected next. The pages cover the indexes
	// before next.
	position, next int
	pages          []page
	pageSize       int
	// accepted has not been sent yet. inflight is the request that awaits its reply, or nil.
	accepted []calls.AcceptedOffer
	inflight *calls.OfferRequest
}

// page holds the offers for consecutive recorded calls.
type page struct {
	start       int // index in Offers.steps
	requestedAt time.Duration
	offers      map[query.MatchKey]*calls.Offer
}

// NewOffers returns the offers for an attempt of a step, or nil if its history is too short.
func NewOffers(step int, h *calls.History) *Offers {
	if len(h.Calls)+len(h.ChangedCalls) < minOfferedCalls {
		return nil
	}
	o := &Offers{caller: state.Execution{Step: step}}
	for _, call := range h.Calls {
		o.steps = append(o.steps, call.Step)
	}
	for _, call := range h.ChangedCalls {
		o.steps = append(o.steps, call.Step)
	}
	slices.Sort(o.steps)
	o.steps = slices.Compact(o.steps)
	return o
}

// Accept returns the offer for a call, or nil if the leader has to match the call. No later request of
// the attempt may be sent until IsRecorded.
func (o *Offers) Accept(r *calls.SubmitStep, now time.Duration) *calls.Offer {
	if len(o.pages) == 0 {
		return nil
	}
	key := calls.OfferKey(&o.caller, r)
	for _, p := range o.pages {
		if offer := p.offers[key]; offer != nil && now-p.requestedAt <= offerLifetime {
			delete(p.offers, key)
			accepted := calls.AcceptedOffer{Number: r.Number, Group: r.Group, Execution: offer.Execution}
			o.accepted = append(o.accepted, accepted)
			return offer
		}
	}
	return nil
}

// Advance records that a call has resolved to a step, with or without an offer.
func (o *Offers) Advance(step int) {
	if i, isRecorded := slices.BinarySearch(o.steps, step); isRecorded {
		o.position = i + 1
	} else {
		o.position = len(o.steps) // the replay has probably ended
	}
}

// IsRecorded reports whether all accepted offers are committed.
func (o *Offers) IsRecorded() bool {
	return len(o.accepted) == 0 && (o.inflight == nil || len(o.inflight.Accepted) == 0)
}

// Request returns the request to send now, or nil. Unless flush is set, accepted offers wait for the
// next page. Only one request is in flight, so that nothing is recorded after a refusal.
func (o *Offers) Request(now time.Duration, flush bool) *calls.OfferRequest {
	if o.inflight != nil {
		return nil
	}
	steps := o.addPage(now)
	if len(steps) > 0 || (flush && len(o.accepted) > 0) {
		o.inflight = &calls.OfferRequest{Accepted: o.accepted, Steps: steps}
		o.accepted = nil
	}
	return o.inflight
}

// addPage adds an empty page unless one lies ahead of the position, and returns its steps.
func (o *Offers) addPage(now time.Duration) []int {
	if o.position >= len(o.steps) {
		return nil
	}
	if !o.covers(now) {
		o.pages = nil
		o.next = o.position
		o.pageSize = firstPageSize
	} else if o.next == len(o.steps) || o.position < o.pages[len(o.pages)-1].start {
		return nil
	} else {
		o.pages = slices.Delete(o.pages, 0, len(o.pages)-1)
		o.pageSize = min(2*o.pageSize, calls.MaxOffers)
	}
	o.pages = append(o.pages, page{start: o.next, requestedAt: now})
	steps := o.steps[o.next:min(o.next+o.pageSize, len(o.steps))]
	o.next += len(steps)
	return steps
}

// covers reports whether the position lies within a page that has not expired, or directly after it.
func (o *Offers) covers(now time.Duration) bool {
	for _, p := range slices.Backward(o.pages) {
		if o.position >= p.start {
			return o.position <= o.next && now-p.requestedAt <= offerLifetime
		}
	}
	return false
}

// Reply handles the reply to the latest Request. It returns false if accepted offers were not recorded.
// The attempt must then end without another request.
func (o *Offers) Reply(p core.ReplyOf[calls.CheckpointsResponse]) bool {
	request := o.inflight
	response := p.Response.Offers
	o.inflight = nil
	if response == nil { // a refusal
		o.steps = nil
		o.pages = nil
		return len(request.Accepted)+len(o.accepted) == 0
	}
	if len(request.Steps) > 0 {
		offers := make(map[query.MatchKey]*calls.Offer, len(response.List))
		for i := range response.List {
			offers[response.List[i].Key] = &response.List[i]
		}
		o.pages[len(o.pages)-1].offers = offers
		o.caller.RecurrenceStart = response.RecurrenceStart
	}
	return true
}
