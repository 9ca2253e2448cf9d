package modules

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// FunctionTypes implements base.Modules.
func (mods *Modules) FunctionTypes(v *state.View, workspace, module, target string) *apitype.FunctionTypes {
	for _, m := range mods.forWorkspace(workspace).currentImport(v, workspace, module).Modules {
		for _, t := range m.Targets {
			if t.Module == module && t.Name == target && !t.IsStub {
				return &apitype.FunctionTypes{Parameters: newDefinition(t).Parameters, Result: t.ResultSchema}
			}
		}
	}
	return nil
}

// currentImport returns this node's import of the code that has a module. It is empty if there is none.
func (mods *Modules) currentImport(v *state.View, workspace, module string) protocol.Discovery {
	if mods.servesFromFiles(v, workspace, module) {
		mods.declareMu.Lock()
		defer mods.declareMu.Unlock()
		return mods.localModules
	}
	if mods.deployments == nil { // this node runs no code
		return protocol.Discovery{}
	}
	if code := mods.deployments.loaded(v.CodeForModule(workspace, module)); code != nil {
		return mods.deployments.discoveryOf(code)
	}
	return protocol.Discovery{}
}
