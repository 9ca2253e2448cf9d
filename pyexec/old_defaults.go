package pyexec

import (
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/pyexec/project"
)

// The defaults of version 0.6.0 apply to code that was deployed with it or earlier, and to the pool's own
// code in a run that began then. Such a process has oldDefaultsVariable, so it has its own fork server, and
// imports sdk/coflux/_legacy/defaults.py.
const oldDefaultsVariable = "COFLUX_OLD_DEFAULTS"

// oldDefaultsScope returns the value of oldDefaultsVariable.
func oldDefaultsScope(hasEdition bool) string {
	if hasEdition {
		return "installed"
	}
	return "all"
}

// keepDeployedDefaults gives the interpreter of a bundle the defaults with which that was deployed.
func (py *python) keepDeployedDefaults() {
	if !project.IsOldBundle(py.dir) {
		return
	}
	replaced := importCallsVariable(py.project)
	py.project = py.project.WithOldDefaults()
	scope := oldDefaultsScope(py.project.HasEdition())
	py.env = slices.DeleteFunc(py.env, func(variable string) bool { return variable == replaced })
	py.env = append(py.env, oldDefaultsVariable+"="+scope, importCallsVariable(py.project))
}

// keepRunDefaults gives an execution the defaults with which its run began, unless its code is deployed.
func (x *execution) keepRunDefaults(py *python) {
	x.keepsProcess = py.project.KeepWaitingProcess
	if !x.job.OldRun || x.job.Code != "" || py.thirdParty {
		return
	}
	hasEdition := py.project.HasEdition() || x.job.HadEdition
	// If the line was removed under version 0.7.0, only the history of a strict run shows it.
	if x.job.History != nil && x.job.History.NoExemption {
		hasEdition = true
	}
	if !hasEdition {
		x.keepsProcess = py.project.WithOldDefaults().KeepWaitingProcess
	}
	vars := map[string]string{oldDefaultsVariable: oldDefaultsScope(hasEdition)}
	maps.Copy(vars, x.env.Vars)
	x.env.Vars = vars
}
