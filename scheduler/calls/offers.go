package calls

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file lets a replay match its calls without a commit for each. See "Matching without the
// leader" in scheduler/replay/DESIGN.md.

const (
	// MaxOffers is the maximum number of steps in OfferRequest.Steps.
	MaxOffers = 256
	// maxOfferedBytes is the size above which an offer omits its value.
	maxOfferedBytes = 4096
)

// OfferRequest records the calls that an attempt has matched with offers, and requests more offers.
type OfferRequest struct {
	// Accepted is recorded entirely, or not at all if one of its offers no longer holds.
	Accepted []AcceptedOffer `codec:"a,omitempty"`
	// Steps lists the earlier calls for which the attempt wants offers.
	Steps []int `codec:"s,omitempty"`
}

// AcceptedOffer is a call that has received the execution of an offer.
type AcceptedOffer struct {
	// Number and Group are the fields of the call's SubmitStep.
	Number    int64  `codec:"n"`
	Group     *int   `codec:"g,omitempty"`
	Execution string `codec:"e"`
}

// Offers is the response to OfferRequest.
type Offers struct {
	List []Offer `codec:"l,omitempty"`
	// RecurrenceStart is the field of the requesting attempt. The keys of its calls depend on it.
	RecurrenceStart int `codec:"r,omitempty"`
}

// Offer is the finished execution that a replayed call would get if it were made now.
type Offer struct {
	// Key is the OfferKey of that call.
	Key       query.MatchKey `codec:"k"`
	Execution string         `codec:"e"`
	// Value is the result, or nil if it is large or secret. At is the log time at which it arrived.
	Value *state.Value `codec:"v,omitempty"`
	At    int64        `codec:"t,omitempty"`
}

// OfferKey returns the Offer.Key that a call of caller may accept, or "" if only the leader can
// match the call. It reads only the Step and RecurrenceStart of caller.
func OfferKey(caller *state.Execution, r *SubmitStep) query.MatchKey {
	isPlainCall := r.Type == state.TypeTask && r.Memo == nil && r.Item == nil && r.Items == 0 && r.Sent == nil &&
		!r.SameNode && !r.Cleanup && r.Replay.Execution == ""
	if !isPlainCall || slices.ContainsFunc(r.Arguments, needsResolving) || r.checkOptions() != nil {
		return ""
	}
	if slices.ContainsFunc(r.Arguments, query.HasCanonical) {
		return aliasContent(r, durableScope(caller), r.Arguments).Numbered(r.CanonicalEqual)
	}
	return query.MatchKey(durableKeyOf(caller, r, r.Arguments))
}

// needsResolving reports whether a value refers to a handle, an asset or a stream.
func needsResolving(v state.Value) bool {
	isRow := func(r state.Reference) bool { return r.Kind != "fragment" }
	return slices.ContainsFunc(v.References, isRow) || len(query.StreamsIn([]state.Value{v})) > 0
}

func (r *OfferRequest) decide(d *core.Decision, caller *state.Execution) (CheckpointsResponse, error) {
	mayOffer := d.Run(caller.Run).Durable && !query.MayHaveBadResults(&d.View, caller) &&
		!query.FactsOf(caller).FollowsBadResult
	for _, accepted := range r.Accepted {
		if d.Hit(caller.ID(), accepted.Number) != nil {
			continue // a duplicate
		}
		id, _ := state.ParseExecutionID(accepted.Execution)
		c, e := matchStep(d, caller, id.Step)
		if !mayOffer || e == nil || e.ID() != id {
			return CheckpointsResponse{}, core.Refuse(core.CodeExpired, "the result of %s has been replaced",
				id.StepID())
		}
		c.Number = accepted.Number
		c.Group = accepted.Group
		recordMatch(d, c, e)
	}
	offers := &Offers{RecurrenceStart: caller.RecurrenceStart}
	if !mayOffer || caller.Interruption != nil {
		return CheckpointsResponse{Offers: offers}, nil
	}
	for _, step := range r.Steps[:min(len(r.Steps), MaxOffers)] {
		if c, e := matchStep(d, caller, step); e != nil {
			offers.List = append(offers.List, newOffer(d, c, e))
		}
	}
	return CheckpointsResponse{Offers: offers}, nil
}

// matchStep matches the call that has created a step, as if caller made it again. The execution is nil
// unless the call resolves to a value that this step has returned itself.
func matchStep(d *core.Decision, caller *state.Execution, number int) (*stepCall, *state.Execution) {
	s := d.Step(state.StepID{Run: caller.Run, Number: number})
	if s == nil || s.Type != state.TypeTask || s.MemoKey == "" {
		return nil, nil
	}
	c := &stepCall{
		SubmitStep: &SubmitStep{Module: s.Module, Target: s.Target, Type: s.Type, Once: s.Once},
		caller:     caller,
		key:        query.MatchKey(s.MemoKey),
		alias:      query.MatchKey(s.Alias),
		own:        true,
	}
	if s.Alias != "" && d.StepByAlias(s.Run, s.Alias).MemoKey != s.MemoKey {
		return nil, nil
	}
	e := match(d, c)
	if e == nil || e.Step != number {
		return nil, nil
	}
	result := query.LastAttempt(&d.View, e).Result
	if result == nil || result.Type != state.ResultValue || result.Link != "" || result.Value == nil {
		return nil, nil
	}
	if needsResolving(*result.Value) {
		return nil, nil
	}
	return c, e
}

func newOffer(d *core.Decision, c *stepCall, e *state.Execution) Offer {
	last := query.LastAttempt(&d.View, e)
	offer := Offer{Key: c.key, Execution: e.ID().String(), At: last.CompletedAt}
	if c.alias != "" {
		offer.Key = c.alias
	}
	v := last.Result.Value
	isInline := v.BlobKey == "" && v.Sealed == nil && len(v.References) == 0 && !v.Expired()
	if isInline && len(v.Data)+len(v.Pickle) <= maxOfferedBytes {
		offer.Value = v
	}
	return offer
}
