package leader

import (
	"encoding/json"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
)

// runOutcome resolves the handle of a run. The value is the ID of the latest attempt of its workflow in
// a workspace, or null if it has none there.
func runOutcome(view *state.View, workspace, handle string) *wire.Outcome {
	value := &state.Value{Data: []byte("null")}
	for e := range view.Attempts(state.StepID{Run: state.ExtractRunID(handle), Number: 1}) {
		if e.Workspace == workspace {
			value.Data, _ = json.Marshal(e.ID().String()) // a string can be encoded
		}
	}
	return &wire.Outcome{Execution: handle, Result: &state.Result{Type: state.ResultValue, Value: value}}
}
