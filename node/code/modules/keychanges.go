package modules

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// maxKeyWarnings limits the warnings of CompareKeys.
const maxKeyWarnings = 20

// CompareKeys implements base.Modules.
func (mods *Modules) CompareKeys(v *state.View, workspace, deployment, code string) (map[string]string, []string) {
	mods = mods.forWorkspace(workspace)
	now := mods.importedTargets(code)
	return compareKeys(v, workspace, mods.replacedTargets(v, workspace, deployment, now), now)
}

func compareKeys(v *state.View, workspace string, before, now []protocol.Target) (map[string]string, []string) {
	hasKeys := func(prefix string) bool {
		for range v.OnceKeys(workspace, prefix, "") {
			return true
		}
		return false
	}
	changes, warnings := describeKeyChanges(before, now, hasKeys)
	warnings = append(warnings, describeSignatureChanges(v, workspace, before, now)...)
	if total := len(warnings); total > maxKeyWarnings {
		const format = "showing %d of %d changes of once= or of parameters: compare the two versions for the others"
		warnings = append(warnings[:maxKeyWarnings], fmt.Sprintf(format, maxKeyWarnings, total))
	}
	return changes, warnings
}

// replacedTargets returns the current targets that a new version of a deployment would replace.
func (mods *Modules) replacedTargets(v *state.View, workspace, deployment string, now []protocol.Target) (before []protocol.Target) {
	for d := range v.Deployments(workspace) {
		current := mods.importedTargets(d.Current().Code)
		if current == nil {
			current = targetsOfSessions(v, workspace, d.Current().Code)
		}
		for _, t := range current {
			isReplaced := d.Name == deployment || slices.ContainsFunc(now, func(n protocol.Target) bool { return n.Module == t.Module })
			if isReplaced && slices.Contains(d.ServedModules, t.Module) {
				before = append(before, t)
			}
		}
	}
	return before
}

// targetsOfSessions returns the keys and parameters of code that only other nodes have imported.
func targetsOfSessions(v *state.View, workspace, code string) (targets []protocol.Target) {
	for s := range v.SessionsByWorkspace(workspace) {
		for _, t := range s.Targets {
			if t.Code == code {
				target := protocol.Target{Module: t.Module, Name: t.Name, Once: t.Once, Signature: string(t.Signature)}
				targets = append(targets, target)
			}
		}
	}
	return targets
}

// importedTargets returns the tasks and workflows of some code, or nil if it has not been imported.
func (mods *Modules) importedTargets(code string) (targets []protocol.Target) {
	d := mods.deployments
	d.mu.Lock()
	defer d.mu.Unlock()
	if c := d.codes[code]; c != nil && c.isReady() {
		for _, m := range c.discovery.Modules {
			targets = append(targets, m.Targets...)
		}
	}
	return slices.DeleteFunc(targets, func(t protocol.Target) bool { return t.IsStub })
}

// describeKeyChanges describes, by function, the once= options that would no longer find their recorded
// keys, and returns a warning for each new option. hasKeys reports whether any recorded key has a prefix.
func describeKeyChanges(
	before, now []protocol.Target, hasKeys func(prefix string) bool,
) (changes map[string]string, warnings []string) {
	changes = map[string]string{}
	type function struct{ module, name string }
	previous, exists, removed := map[function]*protocol.Target{}, map[function]bool{}, map[string]*protocol.Target{}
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
		case !hasKeys(literalPrefix(old.Once)):
		case t.Once == "":
			changes[name] = fmt.Sprintf("%s no longer has once=%q", name, old.Once)
		default:
			changes[name] = fmt.Sprintf("the once= key of %s has changed from %q to %q", name, old.Once, t.Once)
		}
	}
	slices.Sort(warnings)
	return changes, slices.Compact(warnings) // several modules may import a function
}

// literalPrefix returns text with which every key of a once= option begins.
func literalPrefix(template string) string {
	if i := strings.IndexAny(template, "{}"); i >= 0 {
		return template[:i]
	}
	return template
}

var templateField = regexp.MustCompile(`\{+[\pL\pN_]+`)

// positionalTemplate returns the once= option with positions for parameters, which a rename preserves.
func positionalTemplate(t protocol.Target) string {
	return templateField.ReplaceAllStringFunc(t.Once, func(field string) string {
		if i := slices.Index(state.Signature(t.Signature).Names(), field[1:]); i >= 0 {
			return fmt.Sprint("{", i)
		}
		return field
	})
}
