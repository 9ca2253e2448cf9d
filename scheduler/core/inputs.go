package core

import "github.com/coflux-mesh/coflux/consensus/state"

// EndInput records the input's only response.
func (d *Decision) EndInput(in *state.Input, response *state.Response) {
	updated := *in
	response.CreatedAt = d.Now
	updated.Response = response
	d.Put(&updated)
	d.events = append(d.events, Event{Kind: EventResponded, Input: in.ID()})
	d.wakeInput(in.ID())
}

// cancelInput cancels an input. It returns false if handle is not an input ID.
func (d *Decision) cancelInput(caller *state.Execution, handle string) bool {
	if _, ok := state.ParseInputID(handle); !ok {
		return false
	}
	if in := VisibleInput(&d.View, caller.Workspace, handle); in != nil && in.Event != nil {
		if in.Run == caller.Run && in.Workspace == caller.Workspace {
			d.WithdrawWait(in)
		}
	} else if in != nil && in.Response == nil {
		d.EndInput(in, &state.Response{Type: state.ResponseCancelled})
	}
	return true
}

// VisibleInput returns an input as seen from a workspace, or nil if it is unknown or belongs to
// another project.
func VisibleInput(v *state.View, workspace, input string) *state.Input {
	id, ok := state.ParseInputID(input)
	if !ok {
		return nil
	}
	in := v.Input(id)
	if in == nil || in.Workspace != workspace && v.Project(in.Workspace) != v.Project(workspace) {
		return nil
	}
	return in
}
