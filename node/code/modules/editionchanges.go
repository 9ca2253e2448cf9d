package modules

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/pyexec"
)

// namesPerNote is how many functions a note about the edition names. It counts the others.
const namesPerNote = 8

// cacheChange is the entry of pyexec.Target.EditionChanges that changes cache keys.
const cacheChange = "Cache(code=True)"

// EditionNotes implements base.Modules.
func (mods *Modules) EditionNotes(v *state.View, workspace, deployment, code string) []string {
	now := mods.importedTargets(code)
	before := mods.replacedTargets(v, workspace, deployment, now)
	if d := v.Deployment(workspace, deployment); d != nil && len(before) == 0 { // this node could not import it
		for _, module := range d.ServedModules {
			for w := range v.ModuleWorkflows(workspace, module) {
				registered, _ := definition.Lookup(v, workspace, module, w.Name)
				before = append(before, pyexec.Target{Module: module, Name: w.Name, Edition: registered.Edition})
			}
		}
	}
	return describeEditionChange(before, now)
}

// describeEditionChange returns the notes for a new version that turns the edition on or off.
func describeEditionChange(before, now []pyexec.Target) []string {
	from, to := editionOf(before), editionOf(now)
	if from == to || len(before) == 0 || len(now) == 0 {
		return nil
	}
	covered, verb := now, "adds"
	notes := []string{fmt.Sprintf("edition %s now applies. 'coflux docs reference-edition' lists its defaults, including those for prompts, waits and queued runs", to)}
	if to == "" {
		covered, verb = before, "no longer adds"
		notes[0] = fmt.Sprintf("edition %s no longer applies. 'coflux docs reference-edition' lists the defaults without it", from)
	}
	functions := map[string][]string{} // by change
	for _, t := range covered {
		for _, change := range t.EditionChanges {
			functions[change] = append(functions[change], t.Module+"/"+t.Name)
		}
	}
	for _, change := range slices.Sorted(maps.Keys(functions)) {
		note := fmt.Sprintf("the edition %s %s to %s", verb, change, listFunctions(functions[change]))
		if change == cacheChange && to != "" {
			note += ". These caches start empty, and again whenever their code changes"
		} else if change == cacheChange {
			note += ". These caches start empty, except for results from before the edition, which may be from other code"
		}
		notes = append(notes, note)
	}
	return append(notes, "once= keys stay valid. Runs that have started keep the options of their version, and queued runs keep the retries that they were submitted with")
}

// editionOf returns the edition of a project. It does not cover all of its targets.
func editionOf(targets []pyexec.Target) string {
	for _, t := range targets {
		if t.Edition != "" {
			return t.Edition
		}
	}
	return ""
}

func listFunctions(names []string) string {
	names = slices.Compact(slices.Sorted(slices.Values(names))) // several modules may import a function
	if more := len(names) - namesPerNote; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namesPerNote], ", "), more)
	}
	return strings.Join(names, ", ")
}
