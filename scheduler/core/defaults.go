package core

import "github.com/coflux-mesh/coflux/consensus/state"

// MarkDefaults gives a new run the current defaults, unless a node or worker would resume it with others.
//
// Version 0.6.0 preserves the mark but ignores it, so a downgrade stays possible until a run depends on it.
func (d *Decision) MarkDefaults(run *state.Run) {
	gate := state.FeatureSafeDefaults
	run.SafeDefaults = gate.Available(&d.View)
	if !run.SafeDefaults || !run.Durable || gate.Committed(&d.View) {
		return
	}
	w := d.Workflow(run.Workspace, run.Module, run.Target)
	if w != nil && !w.HasEdition() && d.CodeForModule(run.Workspace, run.Module) == "" {
		d.putSchema(gate.Schema, "a durable run has started with the defaults of version "+gate.Release)
	}
}
