package scheduler

import "github.com/coflux-mesh/coflux/consensus/state"

// layoutsSchema is the schema number of the nodes that compute the keys of values with layouts
// (state.Layout). Older versions of the Python package can read such values, so writing them does
// not raise the committed number.
const layoutsSchema = 4

// LayoutsSupported reports whether every node and worker supports values with layouts.
func LayoutsSupported(v *state.View) bool {
	return v.Schema() >= layoutsSchema || len(outdatedNodes(v, layoutsSchema)) == 0
}

// WritesLayouts reports whether an attempt of step s may write values with layouts. Outside durable
// runs, the idempotency keys of its calls depend on the format of their arguments, so a step that
// started during an upgrade keeps the old format.
func WritesLayouts(v *state.View, s *state.Step, e *state.Execution) bool {
	if !LayoutsSupported(v) {
		return false
	}
	if e.Attempt == 1 || s.Key == "" || v.Run(e.Run).Durable {
		return true
	}
	first := v.Execution(state.ExecutionID{Run: e.Run, Step: e.Step, Attempt: max(1, e.RecurrenceStart)})
	if first == nil || first.AssignedAt == 0 {
		return true
	}
	for m := range v.Members() {
		if m.Schema == layoutsSchema && m.SchemaAt > max(m.JoinedAt, first.AssignedAt) {
			return false
		}
	}
	return true
}
