package triggers

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A trigger with Source.All collects one success of each upstream workflow for each event. This file
// handles the successes that have no period, and join.go the others.

// AwaitedWorkflows returns the upstream workflows that must still succeed before the next event.
func AwaitedWorkflows(t *state.Trigger) []string {
	if !t.Source.All {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(t.Source.What), func(workflow string) bool { return t.Succeeded[workflow] != "" })
}

// recordSuccess replaces the map, which t shares with the stored row.
func recordSuccess(t *state.Trigger, workflow, run string) {
	succeeded := map[string]string{}
	maps.Copy(succeeded, t.Succeeded)
	succeeded[workflow] = run
	t.Succeeded = succeeded
}

// runsArgument returns the run of each upstream workflow as a dict in the order of the source.
func runsArgument(t *state.Trigger, runs map[string]string) state.Value {
	var items []string
	for _, workflow := range t.Source.What {
		items = append(items, workflow, runs[workflow])
	}
	data, _ := json.Marshal(map[string]any{"type": "dict", "items": items}) // strings can be encoded
	return state.Value{Data: data}
}

// dropUnwatchedSuccesses removes the successes that a changed source no longer waits for, so that
// they do not count if it lists their workflows again.
func dropUnwatchedSuccesses(t *state.Trigger) {
	previous := t.Succeeded
	t.Succeeded = nil
	for _, workflow := range t.Source.What {
		if run := previous[workflow]; run != "" && t.Source.All {
			recordSuccess(t, workflow, run)
		}
	}
}
