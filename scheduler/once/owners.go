package once

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// checkOnceOwner refuses a call whose key belongs to another function. If that function no longer
// exists, it was renamed, and the key passes to the caller.
func checkOnceOwner(v *state.View, e *state.Execution, k *state.OnceKey) error {
	if k.Target == "" || k.IsOpen() || k.Owner().StepID() == e.ID().StepID() {
		return nil
	}
	module := k.Module
	owner := v.Execution(k.Owner())
	if owner != nil {
		module = owner.Module
	}
	isSameModule := module == "" || module == e.Module
	if k.Target == e.Target && isSameModule {
		return nil
	}
	// No node declares sent code, but both functions exist if one run has called them.
	isSentTogether := owner != nil && owner.Run == e.Run && state.IsSent(owner.Code) && state.IsSent(e.Code)
	if !isSentTogether && !functionExists(v, e, module, k.Target) {
		return nil
	}
	name := k.Target
	if !isSameModule {
		name = module + "/" + name
	}
	return &core.Error{
		Code:    CodeOnceRefused,
		Message: fmt.Sprintf("the key %q belongs to %s (step %s)", k.Key, name, k.Owner().StepID()),
		Hint: fmt.Sprintf("If they have different effects, add a prefix to the once= key of %s. "+
			"If they have the same effect, make one call the other, or remove %s.", e.Target, name),
	}
}

// functionExists reports whether a function is in the version of e, or in the current version of
// another deployment. module is "" if it is not known.
func functionExists(v *state.View, e *state.Execution, module, name string) bool {
	if v.IsOldCode(e.Workspace, e.Code) {
		if has, ok := query.OldCodeHasTarget(v, e, module, name); ok {
			return has
		}
	}
	isFunction := func(t state.DeclaredTarget) bool {
		return t.Name == name && (module == "" || t.Module == module)
	}
	isOwnModule := func(t state.DeclaredTarget) bool { return t.Module == module && t.Code == e.Code }
	// Other nodes may have other local code.
	if own := v.Session(e.Session); own != nil && slices.ContainsFunc(own.Targets, isOwnModule) {
		return slices.ContainsFunc(own.Targets, func(t state.DeclaredTarget) bool {
			return isOwnModule(t) && isFunction(t)
		})
	}
	current := v.CodeForModule(e.Workspace, module)
	isServed := false
	for s := range v.SessionsByWorkspace(e.Workspace) {
		for _, t := range s.Targets {
			if isFunction(t) && (t.Code == e.Code || isOtherCurrentCode(v, e, t.Code)) {
				return true
			}
			isServed = isServed || (t.Code == current && t.Module == module)
		}
	}
	return !isServed && isOtherCurrentCode(v, e, current) // there is no evidence of a rename
}

// isOtherCurrentCode reports whether code is the current version of another deployment than that of e.
func isOtherCurrentCode(v *state.View, e *state.Execution, code string) bool {
	deployment, _ := v.DeploymentByCode(e.Workspace, code)
	own, _ := v.DeploymentByCode(e.Workspace, e.Code)
	return deployment != nil && deployment.Current().Code == code && (own == nil || own.Name != deployment.Name)
}
