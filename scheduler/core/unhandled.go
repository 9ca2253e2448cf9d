package core

import "github.com/coflux-mesh/coflux/consensus/state"

// withUnrequested marks the call of e if result is its final failure, and returns the updated e.
func (d *Decision) withUnrequested(e *state.Execution, result *state.Result) *state.Execution {
	if !result.Type.Failed() {
		return e
	}
	call := originatingCall(&d.View, e)
	if call == nil {
		return e
	}
	if s := d.Step(call.ID().StepID()); s == nil || s.Item != nil || CalledByClient(&d.View, s) { // the map has received an item's failure
		return e
	}
	for shared := range Chain(&d.View, e.ID()) {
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
	e := Visible(&d.View, workspace, handle)
	if e != nil {
		e = Last(&d.View, e.ID())
	}
	if e == nil {
		return
	}
	if call := originatingCall(&d.View, e); call != nil && (e.Result == nil && !FactsOf(call).Requested || FactsOf(call).Unrequested) {
		d.Put(call.WithFacts(func(f *state.Facts) { f.Requested, f.Unrequested = true, false }))
	}
}

// originatingCall returns the execution that has e's outcome in the run of its caller: e itself, or the
// call that has started its workflow. It returns nil if there is none.
func originatingCall(v *state.View, e *state.Execution) *state.Execution {
	if e.Step > 1 {
		return e
	}
	root := SubmittedRoot(v, e)
	if root == nil {
		return nil
	}
	var found *state.Execution
	if first := ParentOf(v, root.ID().StepID()); first != nil && first.Step > 1 && v.Run(first.Run) != nil {
		for call := range v.Attempts(first.ID().StepID()) {
			if last := Last(v, call.ID()); last != nil && last.ID() == e.ID() {
				found = call
			}
		}
	}
	return found
}
