package scheduler_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
)

func TestTooLargeChangeSaysWhatIsLarge(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	w := r.Execution(root).Workspace
	value := state.Value{Data: []byte(strings.Repeat("1", 4000))}
	scheduled, wide := core.WorkflowDefinition{Name: "flow", Definition: make([]byte, 400_000)}, rig.Call("S1", root, 1)
	for i := range 100 {
		scheduled.Schedules = append(scheduled.Schedules, core.ListedSchedule{Name: fmt.Sprint("s", i), Plan: state.Plan{Cron: "0 3 * * *", Arguments: []state.Value{value}}})
		wide.Arguments = append(wide.Arguments, value, value)
	}
	register := func(flow core.WorkflowDefinition) core.Request {
		return &deployments.RegisterManifests{Workspace: w, Modules: []core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{flow}}}}
	}
	for want, request := range map[string]core.Request{
		"schedules and their arguments take 4": register(scheduled),
		"split the project":                    register(core.WorkflowDefinition{Name: "flow", Definition: make([]byte, state.MaxEntry)}),
		"Combine many arguments":               wide,
	} {
		if err := r.Step(request)[0].Err; err == nil || err.Code != core.CodeTooLarge || !strings.Contains(err.Message, want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	other := core.TooLargeRefusal(&state.TooLargeError{Bytes: 9, ByTable: map[state.Table]int{state.TableDeskRuns: 8, state.TableRuns: 1}})
	if !strings.Contains(other.Message, "desk runs take 8 bytes") {
		t.Errorf("got %v", other)
	}
}
