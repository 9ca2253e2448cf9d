package core

import "github.com/coflux-mesh/coflux/consensus/state"

// MarkDefaults gives a new run the current defaults, unless its deployed code has the old ones, or a node or
// worker would resume it with those. code is "" if the run's workflow is sent or not deployed.
//
// Version 0.6.0 preserves the mark but ignores it, so a downgrade stays possible until a run depends on it.
func (d *Decision) MarkDefaults(run *state.Run, code string) {
	gate := state.FeatureSafeDefaults
	run.SafeDefaults = gate.Available(&d.View) && !d.keepsOldDefaults(run, code)
	if !run.SafeDefaults || !run.Durable || gate.Committed(&d.View) {
		return
	}
	w := d.Workflow(run.Workspace, run.Module, run.Target)
	if w != nil && !w.HasEdition() && d.CodeForModule(run.Workspace, run.Module) == "" {
		d.putSchema(gate.Schema, "a durable run was submitted with the defaults of version "+gate.Release)
	}
}

// keepsOldDefaults reports whether the code of a run may have been deployed with the old defaults.
func (d *Decision) keepsOldDefaults(run *state.Run, code string) bool {
	deployment, version := d.DeploymentByCode(run.Workspace, code)
	if version == nil || version.SafeDefaults {
		return false
	}
	w := d.Workflow(run.Workspace, run.Module, run.Target) // that of the current version
	return w == nil || !w.HasEdition() || code != deployment.Current().Code
}
