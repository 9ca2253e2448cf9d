package replay

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// callSet holds earlier calls by their step numbers.
type callSet map[int]calls.ChangedCall

// oldest returns the oldest call that satisfies the filter. Its Step is 0 if there is none.
func (s callSet) oldest(filter func(calls.ChangedCall) bool) (first calls.ChangedCall) {
	for _, call := range s {
		if (first.Step == 0 || call.Place() < first.Place()) && filter(call) {
			first = call
		}
	}
	return first
}

// owedCalls tracks the recorded calls that a deterministic function has yet to make again.
type owedCalls struct {
	unmatched callSet
	byTarget  map[string]int // the number of unmatched calls
	// laterItems counts by target those that may be for the later items of a map, and byMap those that are.
	laterItems, byMap map[string]int
	// startedMaps has the maps in byMap that the attempt has started. inStartedMaps counts their calls by target.
	startedMaps    map[string]bool
	inStartedMaps  map[string]int
	startedTargets []string        // of those maps, in order
	renewed        map[string]bool // the targets of calls.History.RenewedCalls
}

func newOwedCalls(h *calls.History) owedCalls {
	o := owedCalls{unmatched: callSet{}, byTarget: map[string]int{}, renewed: map[string]bool{}}
	if len(h.Calls)+len(h.ChangedCalls) > 0 {
		o.laterItems, o.byMap, o.startedMaps, o.inStartedMaps = map[string]int{}, map[string]int{}, map[string]bool{}, map[string]int{}
	}
	for _, call := range h.Calls {
		o.add(calls.ChangedCall{RecordedCall: call})
	}
	for _, call := range h.ChangedCalls {
		call.Owed = call.Owed || h.Change == calls.NoChange
		if call.Owed || (h.Strict && !call.Passed) {
			o.add(call)
		}
	}
	for _, call := range h.RenewedCalls {
		o.renewed[call.Target] = true
	}
	return o
}

func (o *owedCalls) add(call calls.ChangedCall) {
	o.unmatched[call.Step] = call
	o.count(call, 1)
}

func (o *owedCalls) count(call calls.ChangedCall, n int) {
	o.byTarget[call.Target] += n
	if call.Map == state.NoMap {
		return
	}
	o.laterItems[call.Target] += n
	if call.Map != "" {
		o.byMap[call.Map] += n
	}
	if o.startedMaps[call.Map] {
		o.inStartedMaps[call.Target] += n
	}
}

func (o *owedCalls) remove(step int) {
	if call, ok := o.unmatched[step]; ok {
		delete(o.unmatched, step)
		o.count(call, -1)
	}
}

// isRenewedBy reports whether a new call may be an earlier one with a new handle or stream.
func (o *owedCalls) isRenewedBy(c *Call) bool {
	return o.renewed[c.Target] && calls.RefersToCalls(&state.Step{Arguments: c.Arguments})
}
