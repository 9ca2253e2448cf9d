package core

import "github.com/coflux-mesh/coflux/consensus/state"

// finalValue reports whether an awaited execution or input has finished, and returns the
// execution's value, if any. A reference that does not exist in the workspace, or belongs to
// another project, is not waited for.
func finalValue(v *state.View, workspace string, ref state.Reference) (value *state.Value, done bool) {
	if ref.Kind == state.KindInput {
		in := VisibleInput(v, workspace, ref.ID)
		return nil, in == nil || in.Response != nil
	}
	e := Visible(v, workspace, ref.ID)
	if e == nil {
		return nil, true
	}
	r := Outcome(v, e.ID())
	if r == nil {
		return nil, false
	}
	if r.Type == state.ResultValue {
		value = r.Value
	}
	return value, true
}

// MaxWaits is the maximum number of wait rows that one decision creates for one execution. Further
// references are waited for once the first batch is final.
const MaxWaits = 1000

// awaitArguments holds an attempt back until everything that its awaited arguments refer to is
// final, recursively through the resulting values.
func (d *Decision) awaitArguments(e *state.Execution) {
	e.Wait = state.WaitNone
	if d.await(e, awaitedReferences(d.Step(e.ID().StepID()))) > 0 {
		e.Wait = state.WaitAll
	}
}

// await creates wait rows for the references that are not final and returns their number. It skips
// those that may have to wait for e itself, because values may form cycles.
func (d *Decision) await(e *state.Execution, refs []state.Reference) (rows int) {
	s := search{v: &d.View, workspace: e.Workspace, seen: map[string]bool{e.ID().String(): true}}
	s.visit(refs)
	if len(s.pending) == 0 {
		return 0
	}
	waiting, _ := TransitiveWaiters(&d.View, e)
	for _, r := range s.pending {
		id, _ := state.ParseExecutionID(r.ID)
		if last := Last(&d.View, id); last != nil && waiting[last.ID()] {
			continue
		}
		rows++
		if w := (&state.Wait{Execution: e.ID().String(), Kind: r.Kind, On: r.ID}); !d.HasWait(w) {
			d.Put(w)
		}
	}
	return rows
}

// awaitedReferences returns the references in the arguments that a step waits for.
func awaitedReferences(s *state.Step) (refs []state.Reference) {
	for _, i := range s.WaitFor {
		if i < len(s.Arguments) {
			refs = append(refs, s.Arguments[i].References...)
		}
	}
	return refs
}

// search traverses references and their values to find those that are not final, up to MaxWaits.
type search struct {
	v         *state.View
	workspace string
	seen      map[string]bool // values may refer to each other
	pending   []state.Reference
}

func (s *search) visit(refs []state.Reference) {
	for _, r := range refs {
		if r.Kind != state.KindExecution || s.seen[r.ID] || len(s.pending) == MaxWaits {
			continue
		}
		s.seen[r.ID] = true
		value, done := finalValue(s.v, s.workspace, r)
		switch {
		case !done:
			s.pending = append(s.pending, r)
		case value != nil:
			s.visit(value.References)
		}
	}
}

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

// wake schedules a sweep if an execution has its outcome and others wait for it, or for an
// execution that leads to it. The sweep resumes the waiters, however many there are.
func (d *Decision) wake(id state.ExecutionID) {
	if !d.HasWaits() || Outcome(&d.View, id) == nil {
		return
	}
	for e := range Chain(&d.View, id) {
		for range d.Waiters(state.KindExecution, e.ID().String()) {
			d.Put(&state.Sweep{ID: "wake " + id.String(), Kind: state.SweepWake, Subject: id.String()})
			return
		}
	}
}

// wakeInput schedules a sweep for an input that has its response, if an execution waits for it.
func (d *Decision) wakeInput(id state.InputID) {
	for range d.Waiters(state.KindInput, id.String()) {
		d.Put(&state.Sweep{ID: "wake " + id.String(), Kind: state.SweepWake, Subject: id.String()})
		return
	}
}

// awaitItem returns the wait for an item of a stream, or none if the item is already available or
// never will be.
func (d *Decision) awaitItem(e *state.Execution, stream string, item int64) []*state.Wait {
	w := &state.Wait{Kind: state.KindStream, On: stream, Item: item}
	id, _ := state.ParseStreamID(stream)
	if s := d.Stream(id); s == nil || d.Project(s.Workspace) != d.Project(e.Workspace) || !d.itemPending(w) {
		return nil
	}
	d.events = append(d.events, Event{Kind: EventStreamDemand, Stream: stream})
	return []*state.Wait{w}
}

// itemPending reports whether a stream does not have the awaited item yet but may still receive it.
func (d *Decision) itemPending(w *state.Wait) bool {
	id, _ := state.ParseStreamID(w.On)
	s := d.Stream(id)
	return s != nil && s.End == nil && d.StreamLength(id) <= w.Item
}

// wakeReaders schedules a sweep if a stream has an item that an execution waits for, or has ended.
func (d *Decision) wakeReaders(id state.StreamID) {
	for w := range d.Waiters(state.KindStream, id.String()) {
		if !d.itemPending(w) {
			d.Put(&state.Sweep{ID: "wake " + id.String(), Kind: state.SweepWake, Subject: id.String()})
			return
		}
	}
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

// SweepWake resumes the waiters of an input, a stream, or an execution and the executions that lead
// to it.
func (d *Decision) SweepWake(s *state.Sweep, limit int) (used int, done bool) {
	subject := []state.Reference{{Kind: state.KindInput, ID: s.Subject}}
	if id, ok := state.ParseExecutionID(s.Subject); ok {
		subject = nil
		for e := range Chain(&d.View, id) {
			subject = append(subject, state.Reference{Kind: state.KindExecution, ID: e.ID().String()})
		}
	} else if _, ok := state.ParseStreamID(s.Subject); ok {
		subject[0].Kind = state.KindStream
	}
	for _, r := range subject {
		for w := range d.Waiters(r.Kind, r.ID) {
			if used >= limit {
				return used, false
			}
			if w.Kind != state.KindStream || !d.itemPending(w) {
				used += d.resolveWait(w)
			}
		}
	}
	return used, true
}

// resolveWait ends one wait and returns the number of rows it changed. Executions that wait for any
// of several handles, or that ended while waiting, leave stale rows behind. Each stale row is
// removed when the handle that it refers to is final.
func (d *Decision) resolveWait(w *state.Wait) (rows int) {
	d.Delete(w)
	id, _ := state.ParseExecutionID(w.Execution)
	e := d.Execution(id)
	if e == nil || e.Wait == state.WaitNone || e.Result != nil {
		return 1
	}
	next := *e
	if next.Wait = state.WaitNone; e.Wait == state.WaitAll {
		if value, _ := finalValue(&d.View, e.Workspace, state.Reference{Kind: w.Kind, ID: w.On}); value != nil {
			rows = d.await(e, value.References)
		}
		for range d.Waits(id) {
			return 1 + rows
		}
		d.awaitArguments(&next)
	}
	if next.Wait == state.WaitNone {
		d.Put(&next)
		if !d.IsBeingCancelled(&next) {
			d.OnDue(id)
		}
	}
	return 2
}

// MaxSearch bounds the search in TransitiveWaiters.
const MaxSearch = 1000

// WaitsFor reports whether the unfinished execution x may have to wait for e. If so, e must neither
// wait for x nor share its outcome. When in doubt it returns true, which costs only an extra call.
func (d *Decision) WaitsFor(x, e *state.Execution) bool {
	waiting, complete := TransitiveWaiters(&d.View, e)
	return !complete || waiting[x.ID()]
}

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
