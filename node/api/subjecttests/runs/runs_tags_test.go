package runs

import (
	"encoding/json"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/google/go-cmp/cmp"
)

// TestTags submits tags in every form that clients use and reads them back.
func TestTags(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.Must(&sessions.OpenSession{Session: "s1", Project: "default", Workspace: "default", Node: "n1", NodeName: "alpha", Boot: "1",
		Slots: 4, Targets: []state.DeclaredTarget{apitest.WorkflowTarget("m", "t")}, Provides: state.Tags{"region": {"eu"}}, Accepts: state.Tags{"disk": {"ssd"}}})
	got := apitest.Submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{},
		"requires": map[string]any{"gpu": true, "cpu": false, "region": "eu", "disk": []string{"ssd", "nvme"}, "off": []string{}}})
	read := func(path string, doc any) {
		t.Helper()
		resp := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+path, "")
		if err := json.Unmarshal(resp.Body.Bytes(), doc); err != nil || resp.Code != 200 {
			t.Fatal(resp.Code, resp.Body)
		}
	}
	var run apitype.RunDoc
	read("/runs/"+got.RunID, &run)
	if diff := cmp.Diff(map[string][]string{"gpu": {"true"}, "cpu": {"false"}, "region": {"eu"}, "disk": {"ssd", "nvme"}, "off": {}}, run.Requires); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(map[string][]string{}, run.Steps[got.StepID].Requires); diff != "" {
		t.Error("the root step's own tags:", diff)
	}
	var queue map[string]apitype.Queued
	read("/queue", &queue)
	entry := queue[got.ExecutionID]
	if diff := cmp.Diff(map[string][]string{"gpu": {"true"}, "cpu": {"false"}, "region": {"eu"}, "disk": {"nvme", "ssd"}}, entry.Requires); diff != "" {
		t.Error(diff)
	}
	if entry.Reason == nil || *entry.Reason != "no node that serves the workflow m/t provides cpu:false; available: region:eu" {
		t.Errorf("unexpected reason %v", entry.Reason)
	}
	var listed map[string]apitype.Session
	read("/sessions", &listed)
	if s := listed["s1"]; cmp.Diff(map[string][]string{"node": {"alpha"}, "region": {"eu"}}, s.Provides) != "" ||
		cmp.Diff(map[string][]string{"disk": {"ssd"}}, s.Accepts) != "" {
		t.Errorf("%+v", s)
	}
	m.Must(&sessions.UpdateSession{Session: "s1", Targets: []state.DeclaredTarget{apitest.WorkflowTarget("m", "t")}})
	if s := m.Store.View().Session("s1"); cmp.Diff(state.Tags{"node": {"alpha"}, "region": {"eu"}}, s.Provides) != "" {
		t.Error("an update removed the tags")
	}
}

// Steps with same_node=True show their caller's node by name, not by ID.
func TestSameNodeTagShowsNodeName(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	m.Must(&sessions.OpenSession{Session: "s1", Project: "default", Workspace: "default", Node: "01ABC", NodeName: "alpha one", Boot: "1", Slots: 4})
	view := m.Store.View()
	for _, c := range []struct{ required, want state.Tags }{
		{nil, state.Tags{}},
		{state.Tags{"gpu": {"a"}}, state.Tags{"gpu": {"a"}}},
		{state.Tags{"gpu": {"a"}, query.SameNode: {"01ABC"}}, state.Tags{"gpu": {"a"}, "node": {"alpha-one"}}},
	} {
		if diff := cmp.Diff(map[string][]string(c.want), runs.RequiredTags(view, c.required)); diff != "" {
			t.Error(diff)
		}
	}
}
