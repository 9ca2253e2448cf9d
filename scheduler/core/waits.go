package core

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// FinalValue reports whether an awaited execution or input has finished, and returns the
// execution's value, if any. A reference that does not exist in the workspace, or belongs to
// another project, is not waited for.
func FinalValue(v *state.View, workspace string, ref state.Reference) (value *state.Value, done bool) {
	if ref.Kind == state.KindInput {
		in := query.VisibleInput(v, workspace, ref.ID)
		return nil, in == nil || in.Response != nil
	}
	e := query.Visible(v, workspace, ref.ID)
	if e == nil {
		return nil, true
	}
	r := query.Outcome(v, e.ID())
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
	waiting, _ := query.TransitiveWaiters(&d.View, e)
	for _, r := range s.pending {
		id, _ := state.ParseExecutionID(r.ID)
		if last := query.Last(&d.View, id); last != nil && waiting[last.ID()] {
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
		value, done := FinalValue(s.v, s.workspace, r)
		switch {
		case !done:
			s.pending = append(s.pending, r)
		case value != nil:
			s.visit(value.References)
		}
	}
}

// wake schedules a sweep if an execution has its outcome and others wait for it, or for an
// execution that leads to it. The sweep resumes the waiters, however many there are.
func (d *Decision) wake(id state.ExecutionID) {
	if !d.HasWaits() || query.Outcome(&d.View, id) == nil {
		return
	}
	for e := range query.Chain(&d.View, id) {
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

// AwaitItem returns the wait for an item of a stream, or none if the item is already available or
// never will be.
func (d *Decision) AwaitItem(e *state.Execution, stream string, item int64) []*state.Wait {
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

// WakeReaders schedules a sweep if a stream has an item that an execution waits for, or has ended.
func (d *Decision) WakeReaders(id state.StreamID) {
	for w := range d.Waiters(state.KindStream, id.String()) {
		if !d.itemPending(w) {
			d.Put(&state.Sweep{ID: "wake " + id.String(), Kind: state.SweepWake, Subject: id.String()})
			return
		}
	}
}

// SweepWake resumes the waiters of an input, a stream, or an execution and the executions that lead
// to it.
func (d *Decision) SweepWake(s *state.Sweep, limit int) (used int, done bool) {
	subject := []state.Reference{{Kind: state.KindInput, ID: s.Subject}}
	if id, ok := state.ParseExecutionID(s.Subject); ok {
		subject = nil
		for e := range query.Chain(&d.View, id) {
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
		if value, _ := FinalValue(&d.View, e.Workspace, state.Reference{Kind: w.Kind, ID: w.On}); value != nil {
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

// WaitsFor reports whether the unfinished execution x may have to wait for e. If so, e must neither
// wait for x nor share its outcome. When in doubt it returns true, which costs only an extra call.
func (d *Decision) WaitsFor(x, e *state.Execution) bool {
	waiting, complete := query.TransitiveWaiters(&d.View, e)
	return !complete || waiting[x.ID()]
}
