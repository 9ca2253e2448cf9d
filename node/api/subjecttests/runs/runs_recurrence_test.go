package runs

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
)

// TestRecurrence checks that a recurrent step that returns null gets a successor attempt, and that
// await_run waits for the attempt that returns a value.
func TestRecurrence(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("m", "t"))
	got := apitest.Submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{}, "recurrent": true})
	null := state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("null")}}
	m.Finish("s1", got.ExecutionID, null)
	doc := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+got.RunID, "").Body.String()
	if !strings.Contains(doc, `"result":{"type":"recurred","createdBy":null,"successor":2}`) || !strings.Contains(doc, `"recurrent":true`) {
		t.Error(doc)
	}
	await := "/api/await_run?timeoutMs=0&workspaceId=" + w + "&runId=" + got.RunID
	if doc := apitest.DoRequest(s, "GET", await, "").Body.String(); !strings.Contains(doc, `"done":false`) {
		t.Error(doc)
	}
	m.Finish("s1", got.StepID+":2", state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("7")}})
	if doc := apitest.DoRequest(s, "GET", await, "").Body.String(); !strings.Contains(doc, `"done":true`) || !strings.Contains(doc, `"data":7`) {
		t.Error(doc)
	}
}
