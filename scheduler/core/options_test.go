package core_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/google/go-cmp/cmp"
)

// The caller refers to the workflow by name only.
func TestCalledWorkflowUsesRegisteredOptions(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	limit := 3
	registered := state.Options{Retries: &state.Retries{Limit: &limit}, Timeout: 7, Durable: true, Memo: true}
	r.OK(&deployments.RegisterManifests{Workspace: r.Execution(root).Workspace, Modules: []core.ModuleManifest{
		{Module: "m", Workflows: []core.WorkflowDefinition{{Name: "flow", Definition: []byte(`{}`), Options: registered}}}}})
	number := int64(0)
	callWorkflow := func(change func(*calls.SubmitStep)) (*state.Run, *state.Step) {
		t.Helper()
		number++
		q := rig.Call("S1", root, number)
		q.Target, q.Type, q.Arguments = "flow", state.TypeWorkflow, []state.Value{{Data: []byte{byte('0' + number)}}}
		change(q)
		link, _ := state.ParseExecutionID(r.Execution(r.OK(q).ExecutionID).Result.Link)
		return r.Store.View().Run(link.Run), r.Store.View().Step(link.StepID())
	}
	run, step := callWorkflow(func(*calls.SubmitStep) {})
	if !run.Durable || !run.Memo || !step.Durable || step.Timeout != 7 || cmp.Diff(registered.Retries, step.Retries) != "" {
		t.Errorf("without call options: got %+v %+v", run, step)
	}
	run, step = callWorkflow(func(q *calls.SubmitStep) {
		q.Timeout, q.Memo, q.Given = 8, &calls.Memo{Off: true}, []string{"Durable", "Memo", "Retries", "Timeout"}
	})
	if run.Durable || run.Memo || step.Durable || step.Timeout != 8 || step.Retries != nil {
		t.Errorf("with call options: got %+v %+v", run, step)
	}
}
