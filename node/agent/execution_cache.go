package agent

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/call"
)

// cacheInputs converts what the process has recorded, which may be nil.
func (e *execution) cacheInputs(report *call.CacheReport) *state.CacheInputs {
	if report == nil {
		return nil
	}
	inputs := &state.CacheInputs{}
	m := e.scope.Mask()
	for _, name := range report.Variables {
		if m.Text(name) == name {
			inputs.Variables = append(inputs.Variables, name)
		}
	}
	for _, check := range report.Checks {
		if check.Kind == state.CheckEnvironment && e.isFromWorkspace(check.Name) {
			continue // the leader compares it
		}
		if masked := m.Text(check.Name); masked != check.Name { // it can be neither stored nor checked
			check.Name = masked
			check.Digest = ""
		}
		inputs.Checks = append(inputs.Checks, state.CacheCheck(check))
	}
	return inputs
}

// isFromWorkspace reports whether the workspace has supplied a variable or secret, instead of the node.
func (e *execution) isFromWorkspace(name string) bool {
	if _, ok := e.assign.Env[name]; ok {
		return true
	}
	return slices.ContainsFunc(e.assign.Secrets, func(s wire.Secret) bool { return s.Name == name && s.Missing == "" })
}
