package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

// The caller refers to the workflow by name only.
func TestCalledWorkflowUsesRegisteredOptions(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	limit := 3
	registered := state.Options{Retries: &state.Retries{Limit: &limit}, Timeout: 7, Durable: true, Memo: true}
	r.ok(&RegisterManifests{Workspace: r.execution(root).Workspace, Modules: []ModuleManifest{
		{Module: "m", Workflows: []WorkflowDefinition{{Name: "flow", Definition: []byte(`{}`), Options: registered}}}}})
	number := int64(0)
	callWorkflow := func(change func(*SubmitStep)) (*state.Run, *state.Step) {
		t.Helper()
		number++
		q := call("S1", root, number)
		q.Target, q.Type, q.Arguments = "flow", state.TypeWorkflow, []state.Value{{Data: []byte{byte('0' + number)}}}
		change(q)
		link, _ := state.ParseExecutionID(r.execution(r.ok(q).ExecutionID).Result.Link)
		return r.store.View().Run(link.Run), r.store.View().Step(link.StepID())
	}
	run, step := callWorkflow(func(*SubmitStep) {})
	if !run.Durable || !run.Memo || !step.Durable || step.Timeout != 7 || cmp.Diff(registered.Retries, step.Retries) != "" {
		t.Errorf("without call options: got %+v %+v", run, step)
	}
	run, step = callWorkflow(func(q *SubmitStep) {
		q.Timeout, q.Memo, q.Given = 8, &Memo{Off: true}, []string{"Durable", "Memo", "Retries", "Timeout"}
	})
	if run.Durable || run.Memo || step.Durable || step.Timeout != 8 || step.Retries != nil {
		t.Errorf("with call options: got %+v %+v", run, step)
	}
}
