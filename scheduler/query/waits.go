package query

import "github.com/coflux-mesh/coflux/consensus/state"

// WaitsFor returns the references that an unassigned execution waits for.
func WaitsFor(v *state.View, e *state.Execution) (pending []state.Reference) {
	if e.Wait == state.WaitNone || e.Result != nil {
		return nil
	}
	for w := range v.Waits(e.ID()) {
		if w.Kind != state.KindOnceKey { // a key may look like any ID
			pending = append(pending, state.Reference{Kind: w.Kind, ID: w.On})
		}
	}
	return pending
}

// AwaitedItem returns the lowest item of a stream that a suspended execution waits for, or -1 if
// none does.
func AwaitedItem(v *state.View, stream string) int64 {
	lowest := int64(-1)
	for w := range v.Waiters(state.KindStream, stream) {
		id, _ := state.ParseExecutionID(w.Execution)
		if e := v.Execution(id); e != nil && e.Wait != state.WaitNone && e.Result == nil && (lowest < 0 || w.Item < lowest) {
			lowest = w.Item
		}
	}
	return lowest
}

// MaxSearch bounds the search in TransitiveWaiters.
const MaxSearch = 1000

// TransitiveWaiters returns the executions that may have to wait for e: e itself; the executions
// that called it, had a call resolved to it, or cannot start until it is final, up to the root; and
// the executions that share its outcome, with their callers. complete is false if the search limit
// was reached.
func TransitiveWaiters(v *state.View, e *state.Execution) (waiting map[state.ExecutionID]bool, complete bool) {
	stack, waiting := []*state.Execution{e}, map[state.ExecutionID]bool{}
	add := func(id string) *state.Execution {
		parsed, ok := state.ParseExecutionID(id)
		if !ok {
			return nil
		}
		x := v.Execution(parsed)
		if x != nil {
			stack = append(stack, x)
		}
		return x
	}
	for len(stack) > 0 {
		w := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		if waiting[w.ID()] {
			continue
		}
		if waiting[w.ID()] = true; len(waiting) > MaxSearch {
			return waiting, false
		}
		for linked := range v.Linked(w.ID()) { // together with the next check, visits its whole Chain once
			stack = append(stack, linked)
		}
		if prev := PredecessorOf(v, w); prev != nil {
			stack = append(stack, prev)
		}
		for h := range v.HitsByExecution(w.ID()) {
			add(h.Parent)
		}
		for h := range v.Waiters(state.KindExecution, w.ID().String()) {
			if x := add(h.Execution); x != nil && x.Wait == state.WaitNone {
				stack = stack[:len(stack)-1] // a stale wait
			}
		}
		if caller := ParentOf(v, w.ID().StepID()); caller != nil {
			// Later attempts may also reuse the calls of an earlier one.
			stack = append(stack, caller, LastAttempt(v, caller), v.LatestAttempt(caller.ID().StepID()))
		}
	}
	return waiting, true
}

// WaitingSince returns the earliest time at which an execution could have started if a node had
// been available.
func WaitingSince(e *state.Execution) int64 { return max(e.CreatedAt, e.ExecuteAfter) }
