package api_test

import (
	"encoding/json"
	"net/url"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/google/go-cmp/cmp"
)

func TestDocuments(t *testing.T) {
	t.Parallel()
	m, s, w, run := apitest.Example(t)
	hello, count := "hello {n}", json.RawMessage(`{"type":"ref","index":0}`)
	m.Logs.List = []journal.Entry{
		{RunID: run, ExecutionID: run + ":1:1", WorkspaceID: w, Timestamp: apitest.TestStart, Level: 2, Template: &hello, Values: map[string]journal.Value{
			"n": {Type: "raw", Data: count, References: json.RawMessage(`[["execution","` + run + `:2:1","shop.flows","pay"],["input","x"],["fragment","bytes","cd",7,{}]]`)},
			"b": {Type: "blob", Key: "ab", Size: 3}, "bad": {Type: "raw", Data: json.RawMessage(`{`)}}},
		{RunID: run, ExecutionID: run + ":1:1", WorkspaceID: w, Timestamp: apitest.TestStart + 1, Level: 1},
	}
	for name, path := range map[string]string{
		"run": "/topics/workspaces/" + w + "/runs/" + run, "queue": "/topics/workspaces/" + w + "/queue",
		"sessions": "/topics/workspaces/" + w + "/sessions", "workspaces": "/topics/workspaces",
		"manifests": "/topics/workspaces/" + w + "/manifests", "workflow": "/topics/workspaces/" + w + "/workflows/shop.flows/checkout",
		"modules":               "/topics/workspaces/" + w + "/modules",
		"workflow_unregistered": "/topics/workspaces/" + w + "/workflows/other/flow",
		"workflow_never_run":    "/topics/workspaces/" + w + "/workflows/shop.flows/plain",
		"runs":                  "/api/runs?workspaceId=" + w, "await_run": "/api/await_run?runId=" + run + "&workspaceId=" + w, "nodes": "/api/nodes",
		"logs": "/logs?run=" + run, "discover": "/api/discover", "trace": "/api/trace?execution=R:1:1",
	} {
		t.Run(name, func(t *testing.T) {
			w := apitest.DoRequest(s, "GET", path, "")
			if w.Code != 200 || w.Header().Get("Content-Type") != "application/json; charset=utf-8" {
				t.Fatalf("%d %v %s", w.Code, w.Header(), w.Body)
			}
			apitest.Golden(t, name, w.Body.Bytes())
		})
	}
}

// The run list names the call that failed, such as the one broken file out of thirty.
func TestRunsNameTheFailedCall(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("m", "t"), apitest.TaskTarget("m", "read"))
	root := apitest.Submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{}})
	call := m.Must(&calls.SubmitStep{Session: "s1", Parent: root.ExecutionID, Number: 1, Module: "m", Target: "read", Type: state.TypeTask, Arguments: []state.Value{{Data: []byte(`"b.csv"`)}}})
	broken := state.Result{Type: state.ResultError, Error: &state.Error{Type: "builtins.ValueError", Message: "missing column"}}
	m.Finish("s1", call.ExecutionID, broken)
	m.Finish("s1", root.ExecutionID, broken)
	var page apitype.RunPage
	resp := apitest.DoRequest(s, "GET", "/api/runs?workspaceId="+w, "")
	if err := json.Unmarshal(resp.Body.Bytes(), &page); err != nil || len(page.Runs) != 1 || page.Runs[0].Error != "ValueError: missing column" || page.Runs[0].Call != `read("b.csv")` {
		t.Errorf("%s %v", resp.Body, err)
	}
}

func TestRunSearch(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	apitest.Submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{{"json", "4711"}}})
	other := apitest.Submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{{"json", `"No Store"`}}})
	resp := apitest.DoRequest(s, "GET", "/api/runs?workspaceId="+w+"&search="+url.QueryEscape(`"no store" m/t`), "")
	var page apitype.RunPage
	if err := json.Unmarshal(resp.Body.Bytes(), &page); err != nil || len(page.Runs) != 1 || page.Runs[0].RunID != other.RunID {
		t.Errorf("%s %v", resp.Body, err)
	}
}

func TestRunPagination(t *testing.T) {
	t.Parallel()
	m := apitest.NewClockedNode(t)
	s, w := m.Server(nil)
	var want []string
	for range 7 {
		want = append([]string{m.Submit(w, "m", "t").RunID}, want...)
	}
	var got []string
	cursor := ""
	for range 5 {
		resp := apitest.DoRequest(s, "GET", "/api/runs?limit=3&workspaceId="+w+"&before="+cursor, "")
		var page apitype.RunPage
		if err := json.Unmarshal(resp.Body.Bytes(), &page); err != nil || resp.Code != 200 {
			t.Fatal(resp.Body)
		}
		for _, r := range page.Runs {
			got = append(got, r.RunID)
		}
		if page.Cursor == nil {
			break
		}
		cursor = *page.Cursor
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestQueueIsBounded(t *testing.T) {
	t.Parallel()
	m := apitest.NewClockedNode(t)
	s, w := m.Server(nil)
	for range 5 {
		m.Submit(w, "m", "t")
	}
	resp := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/queue?limit=2", "")
	var doc map[string]apitype.Queued
	if err := json.Unmarshal(resp.Body.Bytes(), &doc); err != nil || len(doc) != 2 || resp.Header().Get("Coflux-Left-Off") != "3" {
		t.Errorf("%v %v %s", err, resp.Header(), resp.Body)
	}
	resp = apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/queue?running=1", "")
	clear(doc)
	if err := json.Unmarshal(resp.Body.Bytes(), &doc); err != nil || len(doc) != 0 {
		t.Errorf("queued executions are listed as running: %s", resp.Body)
	}
}

func TestRunStatus(t *testing.T) {
	t.Parallel()
	done := func(r state.ResultType) *state.Execution {
		return &state.Execution{Session: "s", Result: &state.Result{Type: r}}
	}
	for want, e := range map[string]*state.Execution{
		"queued": {}, "running": {Session: "s"}, "completed": done(state.ResultValue), "cancelled": done(state.ResultCancelled),
		"abandoned": done(state.ResultAbandoned), "failed": done(state.ResultError),
	} {
		if got := runs.RunStatus(e); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	if runs.RunStatus(done(state.ResultTimeout)) != "failed" || runs.RunStatus(nil) != "queued" {
		t.Error("wrong status for a timed-out or missing execution")
	}
}

// The queue shows only the dependencies that an execution still waits for.
func TestQueueShowsPendingDependencies(t *testing.T) {
	t.Parallel()
	m := apitest.NewClockedNode(t)
	s, w := m.Server(nil)
	m.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("m", "flow"), apitest.TaskTarget("m", "task"))
	root := m.Submit(w, "m", "flow").ExecutionID
	call := func(n int64) string {
		return m.Must(&calls.SubmitStep{Session: "s1", Parent: root, Number: n, Module: "m", Target: "task", Type: state.TypeTask}).ExecutionID
	}
	first, second := call(1), call(2)
	m.Must(&calls.AddDependency{Session: "s1", Execution: root, On: []string{first, second}})
	m.Finish("s1", first, state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}})
	var doc map[string]apitype.Queued
	resp := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/queue", "")
	if err := json.Unmarshal(resp.Body.Bytes(), &doc); err != nil {
		t.Fatal(resp.Body)
	}
	if diff := cmp.Diff([]string{second}, doc[root].Dependencies); diff != "" {
		t.Error(diff)
	}
}
