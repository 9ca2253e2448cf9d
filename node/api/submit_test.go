package api

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"
)

type submitResponse struct{ RunID, StepID, ExecutionID string }

func submit(t *testing.T, s *Server, body map[string]any) submitResponse {
	t.Helper()
	encoded, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	w := doRequest(s, "POST", "/api/submit_workflow", string(encoded))
	var out submitResponse
	if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil || w.Code != 200 || w.Header().Get("Coflux-Index") == "" {
		t.Fatalf("%d %v %s", w.Code, w.Header(), w.Body)
	}
	return out
}

func TestSubmitStoresArgumentsAndOptions(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	big := `"` + strings.Repeat("x", 5000) + `"`
	got := submit(t, s, map[string]any{"workspaceId": w, "module": "shop.flows", "target": "checkout", "delay": 500, "timeout": 700,
		"arguments": [][]string{{"json", `{"b":1.0,"a":[12345678901234567890]}`}, {"json", big}},
		"waitFor":   []int{1, 7}, "cache": nil, "defer": nil, "retries": map[string]any{"limit": 0}, "recurrent": false, "memo": false, "requires": map[string]any{}})
	if diff := cmp.Diff(submitResponse{got.RunID, got.RunID + ":1", got.RunID + ":1:1"}, got); diff != "" {
		t.Error(diff)
	}
	step := m.store.View().Step(state.StepID{Run: got.RunID, Number: 1})
	if step.Delay != 500 || step.Timeout != 700 || !slices.Equal(step.WaitFor, []int{1, 7}) || step.Module != "shop.flows" || step.Target != "checkout" {
		t.Errorf("%+v", step)
	}
	if text := string(step.Arguments[0].Data); text != `{"type":"dict","items":["b",1.0,"a",[12345678901234567890]]}` {
		t.Error(text)
	}
	if key := step.Arguments[1].BlobKey; string(m.blobs.content[key]) != big || step.Arguments[1].Size != int64(len(big)) {
		t.Errorf("large argument: %+v", step.Arguments[1])
	}
}

func TestSubmitWithRetries(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	for retries, want := range map[string]*state.Retries{
		`null`: nil, `{"limit":0,"backoffMin":5}`: nil, `{}`: {}, `{"limit":null,"backoffMin":1000,"backoffMax":60000}`: {BackoffMin: 1000, BackoffMax: 60000},
		`{"backoffMin":5,"backoffMax":60,"exponential":true}`: {BackoffMin: 5, BackoffMax: 60, Exponential: true},
		`{"limit":2}`: {Limit: ptr(2)}, `{"limit":1,"backoffMin":5,"backoffMax":6}`: {Limit: ptr(1), BackoffMin: 5, BackoffMax: 6},
	} {
		got := submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{}, "retries": json.RawMessage(retries)})
		step := m.store.View().Step(state.StepID{Run: got.RunID, Number: 1})
		if diff := cmp.Diff(want, step.Retries); diff != "" {
			t.Error(retries, diff)
		}
	}
}

func TestSubmitCached(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	m.openSession("sess1", "n1", "alpha", workflowTarget("m", "t"))
	body := map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{{"json", "1"}},
		"cache": map[string]any{"params": []int{0}, "maxAge": 60_000, "namespace": "n"}}
	first := submit(t, s, body)
	m.finish("sess1", first.ExecutionID, state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("7")}})
	second := submit(t, s, body)
	doc := doRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+second.RunID, "").Body.String()
	step := m.store.View().Step(state.StepID{Run: second.RunID, Number: 1})
	for _, want := range []string{`"result":{"type":"cached","createdBy":null,"execution":{"executionId":"` + first.ExecutionID + `","module":"m","target":"t"},"result":{"type":"value"`,
		`"cacheConfig":{"params":[0],"maxAge":60000,"namespace":"n","version":null},"cacheKey":"` + step.CacheKey[:10] + `"`} {
		if !strings.Contains(doc, want) {
			t.Errorf("%s is not in %s", want, doc)
		}
	}
	for run, want := range map[string]int{first.RunID: 0, second.RunID: 1} {
		if steps := doRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+run+"/steps", "").Body.String(); strings.Count(steps, `"cached":true`) != want {
			t.Errorf("want %d cached attempts in %s", want, steps)
		}
	}
	body["cache"] = map[string]any{"params": false}
	if third := submit(t, s, body); m.store.View().Step(state.StepID{Run: third.RunID, Number: 1}).Cache != nil {
		t.Error("params=false enabled the cache")
	}
}

func TestSpawnedRuns(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	m.openSession("sess1", "n1", "alpha", workflowTarget("m", "t"))
	caller := submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{}})
	call := m.must(&calls.SubmitStep{Session: "sess1", Parent: caller.ExecutionID, Number: 1, Module: "m", Target: "t", Type: state.TypeWorkflow})
	id, _ := state.ParseExecutionID(call.ExecutionID)
	root := m.store.View().Execution(id).Result.Link
	doc := doRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+caller.RunID, "").Body.String()
	if want := `"result":{"type":"spawned","createdBy":null,"execution":{"executionId":"` + root + `","module":"m","target":"t"},"result":null}`; !strings.Contains(doc, want) {
		t.Errorf("%s is not in %s", want, doc)
	}
	inner, _, _ := strings.Cut(root, ":")
	doc = doRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+inner, "").Body.String()
	if want := `"parent":{"executionId":"` + call.ExecutionID + `","module":"m","target":"t"}`; !strings.Contains(doc, want) {
		t.Errorf("%s is not in %s", want, doc)
	}
}

func TestSubmitDeferred(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	body := map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{{"json", "1"}}, "delay": 60_000,
		"defer": map[string]any{"params": true}}
	first, second := submit(t, s, body), submit(t, s, body)
	result := func() string {
		var doc struct {
			Steps map[string]struct {
				Executions map[string]struct{ Result json.RawMessage }
			}
		}
		_ = json.Unmarshal(doRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+first.RunID, "").Body.Bytes(), &doc)
		return string(doc.Steps[first.StepID].Executions["1"].Result)
	}
	ref := `{"type":"deferred","createdBy":null,"execution":{"executionId":"` + second.ExecutionID + `","module":"m","target":"t"},"result":`
	if got := result(); got != ref+`null}` {
		t.Error(got)
	}
	m.must(&core.Cancel{Workspace: w, Execution: second.ExecutionID})
	if got := result(); !strings.HasPrefix(got, ref+`{"type":"cancelled"`) {
		t.Error(got)
	}
	var page apitype.RunPage
	_ = json.Unmarshal(doRequest(s, "GET", "/api/runs?workspaceId="+w, "").Body.Bytes(), &page)
	if len(page.Runs) != 2 || page.Runs[0].Status != "cancelled" || page.Runs[1].Status != "cancelled" || page.Runs[1].CompletedAt == nil {
		t.Errorf("%+v", page.Runs)
	}
}

func TestSubmitIsIdempotent(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	body := map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{}, "requestId": ulid.Make().String()}
	if a, b := submit(t, s, body), submit(t, s, body); a != b {
		t.Errorf("same request ID: %v and %v", a, b)
	}
	delete(body, "requestId")
	if a, b := submit(t, s, body), submit(t, s, body); a == b {
		t.Errorf("two requests without an ID both returned %v", a)
	}
	body["idempotencyKey"] = "order 7"
	if a, b := submit(t, s, body), submit(t, s, body); a != b {
		t.Errorf("same key: %v and %v", a, b)
	}
}

func TestCancel(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	got := submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{}})
	body := `{"workspaceId":"` + w + `","executionId":"` + got.ExecutionID + `"}`
	checkRefusal(t, doRequest(s, "POST", "/api/cancel_execution", body, "X-Project", "acme"), 404, "not_found", nil)
	for range 2 { // the second cancellation is a no-op
		if w := doRequest(s, "POST", "/api/cancel_execution", body); w.Code != 200 || strings.TrimSpace(w.Body.String()) != "{}" {
			t.Fatal(w.Code, w.Body)
		}
	}
	id, _ := state.ParseExecutionID(got.ExecutionID)
	if r := m.store.View().Execution(id).Result; r == nil || r.Type != state.ResultCancelled {
		t.Errorf("result %+v", r)
	}
}

func TestCreateWorkspaceInAProject(t *testing.T) {
	t.Parallel()
	s, _ := newMemoryNode(t).server(nil)
	w := doRequest(s, "POST", "/api/create_workspace", `{"name":"staging/eu"}`, "Host", "acme.localhost:7777")
	var created struct{ ID string }
	if err := json.Unmarshal(w.Body.Bytes(), &created); err != nil || !strings.HasPrefix(created.ID, "W") {
		t.Fatal(w.Code, w.Body)
	}
	for _, header := range [][]string{{"Host", "acme.localhost"}, {"X-Project", "acme"}, {"Host", "acme.localhost", "X-Project", "acme"}} {
		var doc map[string]apitype.Workspace
		_ = json.Unmarshal(doRequest(s, "GET", "/topics/workspaces", "", header...).Body.Bytes(), &doc)
		if diff := cmp.Diff(map[string]apitype.Workspace{created.ID: {Name: "staging/eu", State: "active"}}, doc); diff != "" {
			t.Error(header, diff)
		}
	}
}

func TestRerun(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	got := submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{}})
	m.must(&core.Cancel{Workspace: w, Execution: got.ExecutionID})
	body := `{"workspaceId":"` + w + `","stepId":"` + got.StepID + `"}`
	checkRefusal(t, doRequest(s, "POST", "/api/rerun_step", body, "X-Project", "acme"), 404, "not_found", nil)
	checkRefusal(t, doRequest(s, "POST", "/api/rerun_step", `{}`), 400, "bad_request", details{"workspaceId": "required", "stepId": "required"})
	resp := doRequest(s, "POST", "/api/rerun_step", body)
	var out struct {
		ExecutionID string
		Attempt     int
	}
	if err := json.Unmarshal(resp.Body.Bytes(), &out); err != nil || out.ExecutionID != got.StepID+":2" || out.Attempt != 2 {
		t.Fatal(resp.Code, resp.Body)
	}
	var page apitype.RunPage
	_ = json.Unmarshal(doRequest(s, "GET", "/api/runs?workspaceId="+w, "").Body.Bytes(), &page)
	if len(page.Runs) != 1 || page.Runs[0].Status != "queued" {
		t.Errorf("the run's status does not match the latest attempt: %+v", page.Runs)
	}
	doc := doRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+got.RunID, "").Body.String()
	if !strings.Contains(doc, `"1":{"executionId"`) || !strings.Contains(doc, `"2":{"executionId"`) {
		t.Error(doc)
	}
}

// No request body causes a panic, and accepted values are valid in state keys.
func FuzzSubmission(f *testing.F) {
	f.Add(`{"workspaceId":"W","module":"m","target":"t","arguments":[["json","1"]],"delay":5,"retries":null}`)
	f.Add(`{"workspaceId":"W","module":"m","target":"t","arguments":[["json"]],"waitFor":[1],"requires":{"a":[true]}}`)
	f.Add(`[]`)
	f.Fuzz(func(t *testing.T, in string) {
		b, err := fields.Parse([]byte(in))
		if err != nil {
			return
		}
		var req apitype.SubmitWorkflowRequest
		b.Decode(&req)
		sub, err := parseSubmission(b, &req)
		if err != nil {
			if asError(err).Code == "internal" {
				t.Fatal(err)
			}
			return
		}
		if sub.Workspace == "" || sub.Module == "" || sub.Target == "" || sub.Delay < 0 || sub.Timeout < 0 ||
			strings.ContainsRune(sub.Workspace+sub.Module+sub.Target+sub.IdempotencyKey, 0) {
			t.Fatalf("accepted %+v", sub)
		}
		for _, a := range sub.positional {
			if !json.Valid(a.Text) {
				t.Fatalf("argument %s", a.Text)
			}
		}
	})
}
