package configuration

import (
	"encoding/json"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"
)

func fetchWorkspaces(t *testing.T, s *api.Server) (doc map[string]apitype.Workspace) {
	t.Helper()
	w := apitest.DoRequest(s, "GET", "/topics/workspaces", "")
	if err := json.Unmarshal(w.Body.Bytes(), &doc); err != nil {
		t.Fatal(w.Body)
	}
	return doc
}

// TestWorkspaceLifecycle takes a workspace through its whole lifecycle.
func TestWorkspaceLifecycle(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	id := apitest.MustCreateWorkspace(t, s, `{"name":"dev/joe","baseId":"`+w+`"}`)
	expect := func(name string, base *string, st string) {
		t.Helper()
		got := fetchWorkspaces(t, s)[id]
		if (got.PausedAt > 0) != (st == "paused") {
			t.Errorf("workspace %s in state %s has PausedAt = %d", name, st, got.PausedAt)
		}
		got.PausedAt = 0
		want := apitype.Workspace{Name: name, BaseID: base, State: st}
		if base != nil {
			want.Bases = &[]string{"default"}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	}
	bodyPrefix := `{"workspaceId":"` + id + `"`
	expect("dev/joe", &w, "active")
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/archive_workspace", `{"workspaceId":"`+w+`"}`), 400, "bad_request", apitest.Details{"workspaceId": "has_dependencies"})
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/update_workspace", `{"workspaceId":"`+w+`","baseId":"`+id+`"}`), 400, "bad_request", apitest.Details{"baseId": "invalid"})
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/update_workspace", bodyPrefix+`,"name":"default"}`), 400, "bad_request", apitest.Details{"name": "exists"})
	for range 2 {
		apitest.MustChange(t, s, "pause_workspace", bodyPrefix+`}`)
		expect("dev/joe", &w, "paused")
	}
	apitest.MustChange(t, s, "update_workspace", bodyPrefix+`,"name":"dev/jim"}`)
	expect("dev/jim", &w, "paused")
	apitest.MustChange(t, s, "update_workspace", bodyPrefix+`,"baseId":null}`)
	expect("dev/jim", nil, "paused")
	apitest.MustChange(t, s, "update_workspace", bodyPrefix+`}`)
	apitest.MustChange(t, s, "resume_workspace", bodyPrefix+`}`)
	expect("dev/jim", nil, "active")
	run := m.Must(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: id, Module: "m", Target: "t"})
	apitest.MustChange(t, s, "archive_workspace", bodyPrefix+`}`)
	expect("dev/jim", nil, "archived")
	for path, extraFields := range map[string]string{"update_workspace": `,"name":"x"`, "pause_workspace": "", "resume_workspace": "", "archive_workspace": "",
		"submit_workflow": `,"module":"m","target":"t","arguments":[]`, "cancel_execution": `,"executionId":"` + run.ExecutionID + `"`,
		"rerun_step": `,"stepId":"` + run.StepID + `"`} {
		apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/"+path, bodyPrefix+extraFields+`}`), 404, "not_found", nil)
	}
	// The workspace's history can still be read, and its name can be reused.
	doc := apitest.DoRequest(s, "GET", "/topics/workspaces/"+id+"/runs/"+run.RunID, "")
	if doc.Code != 200 {
		t.Error(doc.Code, doc.Body)
	}
	if recreatedID := apitest.MustCreateWorkspace(t, s, `{"name":"dev/jim"}`); recreatedID == id {
		t.Error("the archived workspace was reused")
	}
}

// A repeated request gets the same response as the first and changes nothing, even after a later
// change.
func TestWorkspaceChangesAreIdempotent(t *testing.T) {
	t.Parallel()
	s, w := apitest.NewMemoryNode(t).Server(nil)
	newRequestID := func() string { return `"requestId":"` + ulid.Make().String() + `"` }
	create := `{"name":"x",` + newRequestID() + `}`
	id := apitest.MustCreateWorkspace(t, s, create)
	if retriedID := apitest.MustCreateWorkspace(t, s, create); retriedID != id {
		t.Errorf("created %s, then %s", id, retriedID)
	}
	rename := `{"workspaceId":"` + w + `","name":"first",` + newRequestID() + `}`
	apitest.MustChange(t, s, "update_workspace", rename)
	apitest.MustChange(t, s, "update_workspace", `{"workspaceId":"`+w+`","name":"second"}`)
	apitest.MustChange(t, s, "update_workspace", rename)
	if name := fetchWorkspaces(t, s)[w].Name; name != "second" {
		t.Errorf("a late retry renamed the workspace to %s", name)
	}
	archive := `{"workspaceId":"` + id + `",` + newRequestID() + `}`
	apitest.MustChange(t, s, "archive_workspace", archive)
	apitest.MustChange(t, s, "archive_workspace", archive)
}

// A run shows the executions of its own workspace and of the workspace that it is viewed from.
func TestRunVisibilityAcrossWorkspaces(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("m", "flow"))
	run := m.Must(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: w, Module: "m", Target: "flow"})
	m.Finish("s1", run.ExecutionID, state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}})
	derived, other := apitest.MustCreateWorkspace(t, s, `{"name":"derived","baseId":"`+w+`"}`), apitest.MustCreateWorkspace(t, s, `{"name":"other"}`)
	foreign := apitest.MustCreateWorkspace(t, s, `{"name":"derived"}`, "X-Project", "acme")
	step := `","stepId":"` + run.StepID + `"}`
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/rerun_step", `{"workspaceId":"`+other+step), 404, "not_found", nil)
	if resp := apitest.DoRequest(s, "POST", "/api/rerun_step", `{"workspaceId":"`+derived+step); resp.Code != 200 {
		t.Fatal(resp.Code, resp.Body)
	}
	attempts := func(workspace string, header ...string) map[string]any {
		var doc struct {
			Steps map[string]struct{ Executions map[string]any }
		}
		resp := apitest.DoRequest(s, "GET", "/topics/workspaces/"+workspace+"/runs/"+run.RunID, "", header...)
		if err := json.Unmarshal(resp.Body.Bytes(), &doc); err != nil {
			t.Fatal(resp.Body)
		}
		return doc.Steps[run.StepID].Executions
	}
	for workspace, want := range map[string]int{w: 1, derived: 2, other: 1} {
		if got := attempts(workspace); len(got) != want {
			t.Errorf("workspace %s: got %d attempts, want %d", workspace, len(got), want)
		}
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/topics/workspaces/"+foreign+"/runs/"+run.RunID, "", "X-Project", "acme"), 404, "not_found", nil)
	for workspace, want := range map[string]bool{w: true, derived: false} {
		var got apitype.AwaitedDoc
		resp := apitest.DoRequest(s, "GET", "/api/await_run?timeoutMs=1&runId="+run.RunID+"&workspaceId="+workspace, "")
		if err := json.Unmarshal(resp.Body.Bytes(), &got); err != nil || got.Done != want {
			t.Errorf("workspace %s: %v %s", workspace, err, resp.Body)
		}
	}
}

// TestOtherProjectsAreNotFound calls every route that takes an ID with the IDs of another project.
func TestOtherProjectsAreNotFound(t *testing.T) {
	t.Parallel()
	m, s, w, run := apitest.Example(t)
	ownWorkspace := apitest.MustCreateWorkspace(t, s, `{"name":"mine"}`, "X-Project", "acme")
	foreignPrefix := `{"workspaceId":"` + w + `"`
	ownPrefix := `{"workspaceId":"` + ownWorkspace + `"`
	indexBefore := m.Store.Index()
	for _, tt := range []struct{ method, path, body string }{
		{"POST", "/api/submit_workflow", foreignPrefix + `,"module":"m","target":"t","arguments":[]}`},
		{"POST", "/api/cancel_execution", foreignPrefix + `,"executionId":"` + run + `:1:1"}`},
		{"POST", "/api/cancel_execution", ownPrefix + `,"executionId":"` + run + `:1:1"}`},
		{"POST", "/api/rerun_step", foreignPrefix + `,"stepId":"` + run + `:1"}`},
		{"POST", "/api/rerun_step", ownPrefix + `,"stepId":"` + run + `:1"}`},
		{"POST", "/api/update_workspace", foreignPrefix + `,"name":"x"}`},
		{"POST", "/api/pause_workspace", foreignPrefix + `}`},
		{"POST", "/api/resume_workspace", foreignPrefix + `}`},
		{"POST", "/api/archive_workspace", foreignPrefix + `}`},
		{"GET", "/api/runs?workspaceId=" + w, ""},
		{"GET", "/api/await_run?workspaceId=" + w + "&runId=" + run, ""},
		{"GET", "/api/await_run?workspaceId=" + ownWorkspace + "&runId=" + run, ""},
		{"GET", "/api/trace?execution=" + run + ":1:1", ""},
		{"GET", "/logs?run=" + run, ""},
		{"GET", "/topics/workspaces/" + w + "/manifests", ""},
		{"GET", "/topics/workspaces/" + w + "/workflows/shop.flows/checkout", ""},
		{"GET", "/topics/workspaces/" + w + "/queue", ""},
		{"GET", "/topics/workspaces/" + w + "/sessions", ""},
		{"GET", "/topics/workspaces/" + w + "/runs/" + run, ""},
		{"GET", "/topics/workspaces/" + ownWorkspace + "/runs/" + run, ""},
	} {
		apitest.CheckRefusal(t, apitest.DoRequest(s, tt.method, tt.path, tt.body, "X-Project", "acme"), 404, "not_found", nil)
	}
	for path, prefix := range map[string]string{"create_workspace": "{", "update_workspace": ownPrefix + ","} {
		body := prefix + `"name":"derived","baseId":"` + w + `"}`
		resp := apitest.DoRequest(s, "POST", "/api/"+path, body, "X-Project", "acme")
		apitest.CheckRefusal(t, resp, 400, "bad_request", apitest.Details{"baseId": "invalid"})
	}
	if m.Store.Index() != indexBefore {
		t.Error("the state changed")
	}
	var doc map[string]apitype.Workspace
	resp := apitest.DoRequest(s, "GET", "/topics/workspaces", "", "X-Project", "acme")
	if err := json.Unmarshal(resp.Body.Bytes(), &doc); err != nil || len(doc) != 1 {
		t.Error(resp.Body)
	}
}
