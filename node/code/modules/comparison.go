package modules

import (
	"bytes"
	"reflect"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec"
)

// CompareCode implements base.Modules.
func (mods *Modules) CompareCode(from, to string) []state.FunctionChange {
	return compareTargets(mods.importedTargets(from), mods.importedTargets(to))
}

func compareTargets(from, to []pyexec.Target) (changes []state.FunctionChange) {
	type function struct{ module, name, kind string }
	others, seen := map[function]pyexec.Target{}, map[function]bool{}
	for _, t := range to {
		others[function{t.Module, t.Name, t.Type}] = t
	}
	for _, t := range from {
		key := function{t.Module, t.Name, t.Type}
		if seen[key] { // several modules may import a function
			continue
		}
		seen[key] = true
		change := state.FunctionChange{Missing: true}
		if other, exists := others[key]; exists {
			change = compareTarget(t, other)
		}
		if change.Missing || change.Once || change.Cache || change.Parameters {
			change.Module, change.Name = t.Module, t.Name
			changes = append(changes, change)
		}
	}
	return changes
}

func compareTarget(from, to pyexec.Target) state.FunctionChange {
	change := state.FunctionChange{Once: from.Once != to.Once, Cache: !reflect.DeepEqual(from.Cache, to.Cache)}
	for _, p := range from.Parameters {
		isRetyped := func(other pyexec.Parameter) bool {
			return other.Name == p.Name && (!reflect.DeepEqual(other.Annotation, p.Annotation) || !bytes.Equal(other.Schema, p.Schema))
		}
		if slices.ContainsFunc(to.Parameters, isRetyped) {
			change.Retyped = append(change.Retyped, p.Name)
		}
	}
	if change.Retyped != nil || from.Signature != to.Signature || !bytes.Equal(from.TaskSignature, to.TaskSignature) {
		change.Parameters, change.Signature = true, state.Signature(to.Signature)
	}
	return change
}
