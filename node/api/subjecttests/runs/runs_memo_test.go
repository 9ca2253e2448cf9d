package runs

import (
	"encoding/json"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	schedruns "github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"
)

// The run document shows memo keys, and lists each memo hit once among the children.
func TestMemoInTheRunDocument(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("m", "t"), apitest.TaskTarget("m", "pay"))
	got := apitest.Submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{}, "memo": true})
	group := 3
	number := int64(0)
	call := func(argument string, memo *calls.Memo, group *int) calls.StepResponse {
		number++
		return m.Must(&calls.SubmitStep{Session: "s1", Parent: got.ExecutionID, Number: number, Module: "m", Target: "pay",
			Type: state.TypeTask, Arguments: []state.Value{{Data: []byte(argument)}}, Memo: memo, CallOptions: calls.CallOptions{Group: group}})
	}
	first := call("1", nil, nil)
	rerun := m.Must(&schedruns.RerunStep{RequestID: ulid.Make().String(), Workspace: w, Step: first.StepID})
	watch := runs.NewRunWatch(runs.VisibleRun{Run: m.Store.View().Run(got.RunID)})
	watch.Scan(m.Store.View())
	for range 3 { // three memo hits on the rerun
		if a := call("1", nil, &group); a.ExecutionID != rerun.ExecutionID {
			t.Fatalf("the memo hit returned %+v, want the rerun", a)
		}
	}
	if steps, _ := watch.Scan(m.Store.View()); len(steps) != 1 || steps[0].ID().String() != got.StepID {
		t.Errorf("the stream received %v, want the calling step", steps)
	}
	last := call("1", &calls.Memo{Off: true}, nil)
	resp := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+got.RunID, "")
	var doc apitype.RunDoc
	if err := json.Unmarshal(resp.Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	want := []apitype.Child{{StepID: first.StepID, Attempt: 1, GroupID: nil}, {StepID: first.StepID, Attempt: 2, GroupID: &group}, {StepID: last.StepID, Attempt: 1, GroupID: nil}}
	if diff := cmp.Diff(want, doc.Steps[got.StepID].Executions["1"].Children); diff != "" {
		t.Error(diff)
	}
	key := doc.Steps[first.StepID].MemoKey
	if key == nil || len(*key) != 10 || doc.Steps[got.StepID].MemoKey == nil || doc.Steps[last.StepID].MemoKey != nil {
		t.Errorf("keys: %s", resp.Body)
	}
}
