package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestTooLargeChangeSaysWhatIsLarge(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	w := r.execution(root).Workspace
	value := state.Value{Data: []byte(strings.Repeat("1", 4000))}
	scheduled, wide := WorkflowDefinition{Name: "flow", Definition: make([]byte, 400_000)}, call("S1", root, 1)
	for i := range 100 {
		scheduled.Schedules = append(scheduled.Schedules, ListedSchedule{Name: fmt.Sprint("s", i), Plan: state.Plan{Cron: "0 3 * * *", Arguments: []state.Value{value}}})
		wide.Arguments = append(wide.Arguments, value, value)
	}
	register := func(flow WorkflowDefinition) Request {
		return &RegisterManifests{Workspace: w, Modules: []ModuleManifest{{Module: "m", Workflows: []WorkflowDefinition{flow}}}}
	}
	for want, request := range map[string]Request{
		"schedules and their arguments take 4": register(scheduled),
		"split the project":                    register(WorkflowDefinition{Name: "flow", Definition: make([]byte, state.MaxEntry)}),
		"Combine many arguments":               wide,
	} {
		if err := r.step(request)[0].Err; err == nil || err.Code != CodeTooLarge || !strings.Contains(err.Message, want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	other := tooLargeRefusal(&state.TooLargeError{Bytes: 9, ByTable: map[state.Table]int{state.TableDeskRuns: 8, state.TableRuns: 1}})
	if !strings.Contains(other.Message, "desk runs take 8 bytes") {
		t.Errorf("got %v", other)
	}
}
