package runs

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// A run reports the steps that no node can run, including steps of the workflows that it called,
// and sends an update when they change.
func TestQueueReasons(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := apitest.NewWatchFixture(t)
		a := m.Submit(w, "m", "flow")
		call := func(n int64, parent, module string, kind state.TargetType) state.ExecutionID {
			session := m.Store.View().Execution(executionID(parent)).Session
			return executionID(m.Must(&calls.SubmitStep{Session: session, Parent: parent, Number: n, Module: module, Target: "t", Type: kind}).ExecutionID)
		}
		call(1, a.ExecutionID, "steps", state.TypeTask)
		call(2, a.ExecutionID, "steps", state.TypeTask)
		flowCall := call(3, a.ExecutionID, "flows", state.TypeWorkflow)
		task := "no node serves the task steps/t in this workspace: deploy it, or start a node with --repo steps. If a node has the module, 'coflux nodes' shows why it cannot be imported"
		flow := "no node serves the workflow flows/t in this workspace: deploy it, or start a node with --repo flows. If a node has the module, 'coflux nodes' shows why it cannot be imported"
		await := func() (doc struct{ Reasons, Questions []string }) {
			if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/api/await_run?timeoutMs=0&workspaceId="+w+"&runId="+a.RunID, "").Body.Bytes(), &doc); err != nil {
				t.Fatal(err)
			}
			return doc
		}
		if got := await().Reasons; !slices.Equal(got, []string{task, flow}) {
			t.Errorf("%q", got)
		}
		ctx, cancel := context.WithCancel(t.Context())
		l, done := apitest.OpenEventStream(ctx, s, "/topics/workspaces/"+w+"/runs/"+a.RunID)
		expect := func(want map[string]string) {
			t.Helper()
			e, _ := l.Next(t)
			if e.Document != nil {
				e.Steps = e.Document.Steps
			}
			for id, step := range e.Steps {
				number := id[len(a.RunID)+1:]
				if got := step.Executions["1"].Reason; got != want[number] {
					t.Errorf("step %s: %q, want %q", number, got, want[number])
				}
				delete(want, number)
			}
			if len(want) > 0 {
				t.Errorf("missing updates: %v", want)
			}
		}
		expect(map[string]string{"1": "", "2": task, "3": task, "4": flow})
		m.OpenSession("s2", "n2", "beta", apitest.WorkflowTarget("flows", "t"))
		expect(map[string]string{"4": ""})
		if got := await().Reasons; !slices.Equal(got, []string{task}) {
			t.Errorf("%q", got)
		}
		// The called workflow is now running, and calls a task that no node serves.
		m.Submit(w, "m", "flow") // makes the scheduler assign it to the new session
		inner := m.Store.View().Execution(flowCall).Result.Link
		call(1, inner, "deep", state.TypeTask)
		deep := "no node serves the task deep/t in this workspace: deploy it, or start a node with --repo deep. If a node has the module, 'coflux nodes' shows why it cannot be imported"
		expect(map[string]string{"4": deep})
		if got := await().Reasons; !slices.Equal(got, []string{deep, task}) {
			t.Errorf("%q", got)
		}
		if got := await().Questions; got != nil {
			t.Errorf("got questions %q before any were asked", got)
		}
		session := m.Store.View().Execution(executionID(inner)).Session
		question := m.Must(&calls.SubmitInput{Session: session, Execution: inner, Number: 2, Template: "Go on?"}).InputID
		m.Must(&calls.AddDependency{Session: session, Execution: inner, On: []string{question}})
		if got := await().Questions; !slices.Equal(got, []string{question}) {
			t.Errorf("a called workflow asked question %s, but the run is waiting for %q", question, got)
		}
		cancel()
		<-done
	})
}

func executionID(text string) state.ExecutionID {
	id, _ := state.ParseExecutionID(text)
	return id
}
