package runs

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// TestSuspension checks that a suspended execution gets a successor attempt, that the queue shows
// the successor's dependencies, and that await_run keeps waiting for the outcome.
func TestSuspension(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("m", "t"))
	got := apitest.Submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{}})
	child := m.Must(&calls.SubmitStep{Session: "s1", Parent: got.ExecutionID, Number: 1, Module: "m", Target: "other", Type: state.TypeTask}).ExecutionID
	m.Must(&executions.Suspend{Session: "s1", Execution: got.ExecutionID, Handles: []state.Reference{{Kind: state.KindExecution, ID: child}}})
	doc := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+got.RunID, "").Body.String()
	if !strings.Contains(doc, `"result":{"type":"suspended","createdBy":null,"successor":2}`) {
		t.Error(doc)
	}
	queue := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/queue", "").Body.String()
	if !strings.Contains(queue, `"attempt":2`) || !strings.Contains(queue, `"dependencies":["`+child+`"]`) {
		t.Error(queue)
	}
	await := "/api/await_run?timeoutMs=0&workspaceId=" + w + "&runId=" + got.RunID
	if doc := apitest.DoRequest(s, "GET", await, "").Body.String(); !strings.Contains(doc, `"done":false`) {
		t.Error(doc)
	}
	m.Must(&runs.Cancel{Workspace: w, Execution: child})
	queue = apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/queue", "").Body.String()
	if !strings.Contains(queue, `"dependencies":[]`) {
		t.Error(queue)
	}
}
