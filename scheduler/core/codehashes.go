package core

import "github.com/coflux-mesh/coflux/consensus/state"

// CurrentCodeHash returns the hash of the code with which a new run of a workflow would start, or "" if
// it is unknown.
func CurrentCodeHash(v *state.View, workspace, module, target string) string {
	class := state.Class{
		Workspace: workspace, Module: module, Target: target, Type: state.TypeWorkflow,
		Code: v.CodeForModule(workspace, module),
	}
	var newest *state.Session
	hash := ""
	for s := range v.SessionsByWorkspace(workspace) {
		isNewer := newest == nil || s.OpenedAt > newest.OpenedAt
		if declared := s.CodeHash(class); declared != "" && s.State != state.SessionLost && isNewer {
			newest = s
			hash = declared
		}
	}
	return hash
}

// codeHashOf returns Execution.CodeHash for the workflow of a run that has just ended.
func (d *Decision) codeHashOf(e *state.Execution) string {
	if e.Session == "" && e.Result.Type != state.ResultCached {
		return ""
	}
	s := d.Session(e.Session)
	switch {
	case s != nil && e.Files != s.FilesDigest(e.Class()): // the node has reloaded its files since the start
		return state.MixedCode
	case s != nil:
		return s.CodeHash(e.Class())
	case e.Code != d.CodeForModule(e.Workspace, e.Module):
		return ""
	}
	return CurrentCodeHash(&d.View, e.Workspace, e.Module, e.Target)
}
