package modules

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec"
)

// maxKeyWarnings limits the result of KeyWarnings.
const maxKeyWarnings = 20

// KeyWarnings implements base.Modules. This node has imported both versions, so nothing is stored. It
// skips a current version that it could not import.
func (mods *Modules) KeyWarnings(v *state.View, workspace, deployment, code string) []string {
	now := mods.importedTargets(code)
	before := mods.replacedTargets(v, workspace, deployment, now)
	warnings := append(describeKeyChanges(before, now), describeSignatureChanges(v, workspace, before, now)...)
	if total := len(warnings); total > maxKeyWarnings {
		return append(warnings[:maxKeyWarnings], fmt.Sprintf("showing %d of %d changes of once= or of parameters: compare the two versions for the others", maxKeyWarnings, total))
	}
	return warnings
}

// replacedTargets returns the current targets that a new version of a deployment would replace.
func (mods *Modules) replacedTargets(v *state.View, workspace, deployment string, now []pyexec.Target) (before []pyexec.Target) {
	for d := range v.Deployments(workspace) {
		for _, t := range mods.importedTargets(d.Current().Code) {
			isReplaced := d.Name == deployment || slices.ContainsFunc(now, func(n pyexec.Target) bool { return n.Module == t.Module })
			if isReplaced && slices.Contains(d.ServedModules, t.Module) {
				before = append(before, t)
			}
		}
	}
	return before
}

// importedTargets returns the tasks and workflows of some code, or nil if it has not been imported.
func (mods *Modules) importedTargets(code string) (targets []pyexec.Target) {
	d := mods.deployments
	d.mu.Lock()
	defer d.mu.Unlock()
	if c := d.codes[code]; c != nil && c.isReady() {
		for _, m := range c.discovery.Modules {
			targets = append(targets, m.Targets...)
		}
	}
	return slices.DeleteFunc(targets, func(t pyexec.Target) bool { return t.IsStub })
}

// describeKeyChanges returns a warning for each function whose once= option gives other keys than before.
func describeKeyChanges(before, now []pyexec.Target) (warnings []string) {
	type function struct{ module, name string }
	previous, exists, removed := map[function]*pyexec.Target{}, map[function]bool{}, map[string]*pyexec.Target{}
	for _, t := range now {
		exists[function{t.Module, t.Name}] = true
	}
	for i, t := range before {
		if previous[function{t.Module, t.Name}] = &before[i]; !exists[function{t.Module, t.Name}] {
			removed[t.Name] = &before[i]
		}
	}
	for _, t := range now {
		old, name := cmp.Or(previous[function{t.Module, t.Name}], removed[t.Name]), t.Module+"/"+t.Name // it may have moved
		switch {
		case old == nil || old.Once == t.Once || positionalTemplate(*old) == positionalTemplate(t):
		case old.Once == "":
			warnings = append(warnings, fmt.Sprintf("%s now has once=%q. Its earlier effects have no keys, so each can run again", name, t.Once))
		case t.Once == "":
			warnings = append(warnings, fmt.Sprintf("%s no longer has once=%q, so the effects recorded under those keys can run again", name, old.Once))
		default:
			warnings = append(warnings, fmt.Sprintf("the once= key of %s has changed from %q to %q, so the effects recorded under the old keys can run again", name, old.Once, t.Once))
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings) // several modules may import a function
}

var templateField = regexp.MustCompile(`\{+[\pL\pN_]+`)

// positionalTemplate returns the once= option with positions for parameters, which a rename preserves.
func positionalTemplate(t pyexec.Target) string {
	return templateField.ReplaceAllStringFunc(t.Once, func(field string) string {
		if i := slices.IndexFunc(t.Parameters, func(p pyexec.Parameter) bool { return "{"+p.Name == field }); i >= 0 {
			return fmt.Sprint("{", i)
		}
		return field
	})
}
