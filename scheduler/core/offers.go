package core

import "github.com/coflux-mesh/coflux/consensus/state"

// Offers is the response to calls.OfferRequest.
type Offers struct {
	List []Offer `codec:"l,omitempty"`
	// RecurrenceStart is the field of the requesting attempt. The keys of its calls depend on it.
	RecurrenceStart int `codec:"r,omitempty"`
}

// Offer is the finished execution that a replayed call would get if it were made now.
type Offer struct {
	// Key is the calls.OfferKey of that call.
	Key       MatchKey `codec:"k"`
	Execution string   `codec:"e"`
	// Value is the result, or nil if it is large or secret. At is the log time at which it arrived.
	Value *state.Value `codec:"v,omitempty"`
	At    int64        `codec:"t,omitempty"`
}
