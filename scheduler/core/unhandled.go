package core

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// withUnrequested marks the call of e if result is its final failure, and returns the updated e.
func (d *Decision) withUnrequested(e *state.Execution, result *state.Result) *state.Execution {
	if !result.Type.Failed() {
		return e
	}
	call := originatingCall(&d.View, e)
	if call == nil {
		return e
	}
	if s := d.Step(call.ID().StepID()); s == nil || s.Item != nil || query.CalledByClient(&d.View, s) { // the map has received an item's failure
		return e
	}
	for shared := range query.Chain(&d.View, e.ID()) {
		if shared.Facts != nil && shared.Facts.Requested {
			return e
		}
	}
	marked := call.WithFacts(func(f *state.Facts) { f.Unrequested = true })
	if call == e {
		return marked
	}
	d.Put(marked)
	return e
}

// MarkRequested records that an execution in a workspace has received the failure of a handle, or is
// cancelling it.
func (d *Decision) MarkRequested(workspace, handle string) {
	e := query.Visible(&d.View, workspace, handle)
	if e != nil {
		e = query.Last(&d.View, e.ID())
	}
	if e == nil {
		return
	}
	if call := originatingCall(&d.View, e); call != nil && (e.Result == nil && !query.FactsOf(call).Requested || query.FactsOf(call).Unrequested) {
		d.Put(call.WithFacts(func(f *state.Facts) { f.Requested, f.Unrequested = true, false }))
	}
}

// originatingCall returns the execution that has e's outcome in the run of its caller: e itself, or the
// call that has started its workflow. It returns nil if there is none.
func originatingCall(v *state.View, e *state.Execution) *state.Execution {
	if e.Step > 1 {
		return e
	}
	root := query.SubmittedRoot(v, e)
	if root == nil {
		return nil
	}
	var found *state.Execution
	if first := query.ParentOf(v, root.ID().StepID()); first != nil && first.Step > 1 && v.Run(first.Run) != nil {
		for call := range v.Attempts(first.ID().StepID()) {
			if last := query.Last(v, call.ID()); last != nil && last.ID() == e.ID() {
				found = call
			}
		}
	}
	return found
}
