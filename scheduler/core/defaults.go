package core

import "github.com/coflux-mesh/coflux/consensus/state"

// MarkDefaults gives a new run the current defaults, unless its deployed code has the old ones. code is ""
// if the run's workflow is sent or not deployed.
func (d *Decision) MarkDefaults(run *state.Run, code string) {
	run.SafeDefaults = !d.keepsOldDefaults(run, code)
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
