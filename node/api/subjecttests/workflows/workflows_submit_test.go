package workflows

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/workflows"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"
)

func TestSubmitStoresArgumentsAndOptions(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	big := `"` + strings.Repeat("x", 5000) + `"`
	got := apitest.Submit(t, s, map[string]any{"workspaceId": w, "module": "shop.flows", "target": "checkout", "delay": 500, "timeout": 700,
		"arguments": [][]string{{"json", `{"b":1.0,"a":[12345678901234567890]}`}, {"json", big}},
		"waitFor":   []int{1, 7}, "cache": nil, "defer": nil, "retries": map[string]any{"limit": 0}, "recurrent": false, "memo": false, "requires": map[string]any{}})
	if diff := cmp.Diff(apitest.SubmitResponse{RunID: got.RunID, StepID: got.RunID + ":1", ExecutionID: got.RunID + ":1:1"}, got); diff != "" {
		t.Error(diff)
	}
	step := m.Store.View().Step(state.StepID{Run: got.RunID, Number: 1})
	if step.Delay != 500 || step.Timeout != 700 || !slices.Equal(step.WaitFor, []int{1, 7}) || step.Module != "shop.flows" || step.Target != "checkout" {
		t.Errorf("%+v", step)
	}
	if text := string(step.Arguments[0].Data); text != `{"type":"dict","items":["b",1.0,"a",[12345678901234567890]]}` {
		t.Error(text)
	}
	if key := step.Arguments[1].BlobKey; string(m.Blobs.Content[key]) != big || step.Arguments[1].Size != int64(len(big)) {
		t.Errorf("large argument: %+v", step.Arguments[1])
	}
}

func TestSubmitWithRetries(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	for retries, want := range map[string]*state.Retries{
		`null`: nil, `{"limit":0,"backoffMin":5}`: nil, `{}`: {}, `{"limit":null,"backoffMin":1000,"backoffMax":60000}`: {BackoffMin: 1000, BackoffMax: 60000},
		`{"backoffMin":5,"backoffMax":60,"exponential":true}`: {BackoffMin: 5, BackoffMax: 60, Exponential: true},
		`{"limit":2}`: {Limit: apitest.Ptr(2)}, `{"limit":1,"backoffMin":5,"backoffMax":6}`: {Limit: apitest.Ptr(1), BackoffMin: 5, BackoffMax: 6},
	} {
		got := apitest.Submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{}, "retries": json.RawMessage(retries)})
		step := m.Store.View().Step(state.StepID{Run: got.RunID, Number: 1})
		if diff := cmp.Diff(want, step.Retries); diff != "" {
			t.Error(retries, diff)
		}
	}
}

func TestSubmitCached(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.OpenSession("sess1", "n1", "alpha", apitest.WorkflowTarget("m", "t"))
	body := map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{{"json", "1"}},
		"cache": map[string]any{"params": []int{0}, "maxAge": 60_000, "namespace": "n"}}
	first := apitest.Submit(t, s, body)
	m.Finish("sess1", first.ExecutionID, state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("7")}})
	second := apitest.Submit(t, s, body)
	doc := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+second.RunID, "").Body.String()
	step := m.Store.View().Step(state.StepID{Run: second.RunID, Number: 1})
	for _, want := range []string{`"result":{"type":"cached","createdBy":null,"execution":{"executionId":"` + first.ExecutionID + `","module":"m","target":"t"},"result":{"type":"value"`,
		`"cacheConfig":{"params":[0],"maxAge":60000,"namespace":"n","version":null},"cacheKey":"` + step.CacheKey[:10] + `"`} {
		if !strings.Contains(doc, want) {
			t.Errorf("%s is not in %s", want, doc)
		}
	}
	for run, want := range map[string]int{first.RunID: 0, second.RunID: 1} {
		if steps := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+run+"/steps", "").Body.String(); strings.Count(steps, `"cached":true`) != want {
			t.Errorf("want %d cached attempts in %s", want, steps)
		}
	}
	body["cache"] = map[string]any{"params": false}
	if third := apitest.Submit(t, s, body); m.Store.View().Step(state.StepID{Run: third.RunID, Number: 1}).Cache != nil {
		t.Error("params=false enabled the cache")
	}
}

func TestSpawnedRuns(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.OpenSession("sess1", "n1", "alpha", apitest.WorkflowTarget("m", "t"))
	caller := apitest.Submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{}})
	call := m.Must(&calls.SubmitStep{Session: "sess1", Parent: caller.ExecutionID, Number: 1, Module: "m", Target: "t", Type: state.TypeWorkflow})
	id, _ := state.ParseExecutionID(call.ExecutionID)
	root := m.Store.View().Execution(id).Result.Link
	doc := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+caller.RunID, "").Body.String()
	if want := `"result":{"type":"spawned","createdBy":null,"execution":{"executionId":"` + root + `","module":"m","target":"t"},"result":null}`; !strings.Contains(doc, want) {
		t.Errorf("%s is not in %s", want, doc)
	}
	inner, _, _ := strings.Cut(root, ":")
	doc = apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+inner, "").Body.String()
	if want := `"parent":{"executionId":"` + call.ExecutionID + `","module":"m","target":"t"}`; !strings.Contains(doc, want) {
		t.Errorf("%s is not in %s", want, doc)
	}
}

func TestSubmitDeferred(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	body := map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{{"json", "1"}}, "delay": 60_000,
		"defer": map[string]any{"params": true}}
	first, second := apitest.Submit(t, s, body), apitest.Submit(t, s, body)
	result := func() string {
		var doc struct {
			Steps map[string]struct {
				Executions map[string]struct{ Result json.RawMessage }
			}
		}
		_ = json.Unmarshal(apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+first.RunID, "").Body.Bytes(), &doc)
		return string(doc.Steps[first.StepID].Executions["1"].Result)
	}
	ref := `{"type":"deferred","createdBy":null,"execution":{"executionId":"` + second.ExecutionID + `","module":"m","target":"t"},"result":`
	if got := result(); got != ref+`null}` {
		t.Error(got)
	}
	m.Must(&runs.Cancel{Workspace: w, Execution: second.ExecutionID})
	if got := result(); !strings.HasPrefix(got, ref+`{"type":"cancelled"`) {
		t.Error(got)
	}
	var page apitype.RunPage
	_ = json.Unmarshal(apitest.DoRequest(s, "GET", "/api/runs?workspaceId="+w, "").Body.Bytes(), &page)
	if len(page.Runs) != 2 || page.Runs[0].Status != "cancelled" || page.Runs[1].Status != "cancelled" || page.Runs[1].CompletedAt == nil {
		t.Errorf("%+v", page.Runs)
	}
}

func TestSubmitIsIdempotent(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	body := map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{}, "requestId": ulid.Make().String()}
	if a, b := apitest.Submit(t, s, body), apitest.Submit(t, s, body); a != b {
		t.Errorf("same request ID: %v and %v", a, b)
	}
	delete(body, "requestId")
	if a, b := apitest.Submit(t, s, body), apitest.Submit(t, s, body); a == b {
		t.Errorf("two requests without an ID both returned %v", a)
	}
	body["idempotencyKey"] = "order 7"
	if a, b := apitest.Submit(t, s, body), apitest.Submit(t, s, body); a != b {
		t.Errorf("same key: %v and %v", a, b)
	}
}

func TestCancel(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	got := apitest.Submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{}})
	body := `{"workspaceId":"` + w + `","executionId":"` + got.ExecutionID + `"}`
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/cancel_execution", body, "X-Project", "acme"), 404, "not_found", nil)
	for range 2 { // the second cancellation is a no-op
		if w := apitest.DoRequest(s, "POST", "/api/cancel_execution", body); w.Code != 200 || strings.TrimSpace(w.Body.String()) != "{}" {
			t.Fatal(w.Code, w.Body)
		}
	}
	id, _ := state.ParseExecutionID(got.ExecutionID)
	if r := m.Store.View().Execution(id).Result; r == nil || r.Type != state.ResultCancelled {
		t.Errorf("result %+v", r)
	}
}

func TestCreateWorkspaceInAProject(t *testing.T) {
	t.Parallel()
	s, _ := apitest.NewMemoryNode(t).Server(nil)
	w := apitest.DoRequest(s, "POST", "/api/create_workspace", `{"name":"staging/eu"}`, "Host", "acme.localhost:7777")
	var created struct{ ID string }
	if err := json.Unmarshal(w.Body.Bytes(), &created); err != nil || !strings.HasPrefix(created.ID, "W") {
		t.Fatal(w.Code, w.Body)
	}
	for _, header := range [][]string{{"Host", "acme.localhost"}, {"X-Project", "acme"}, {"Host", "acme.localhost", "X-Project", "acme"}} {
		var doc map[string]apitype.Workspace
		_ = json.Unmarshal(apitest.DoRequest(s, "GET", "/topics/workspaces", "", header...).Body.Bytes(), &doc)
		if diff := cmp.Diff(map[string]apitype.Workspace{created.ID: {Name: "staging/eu", State: "active"}}, doc); diff != "" {
			t.Error(header, diff)
		}
	}
}

func TestRerun(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	got := apitest.Submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{}})
	m.Must(&runs.Cancel{Workspace: w, Execution: got.ExecutionID})
	body := `{"workspaceId":"` + w + `","stepId":"` + got.StepID + `"}`
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/rerun_step", body, "X-Project", "acme"), 404, "not_found", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/rerun_step", `{}`), 400, "bad_request", apitest.Details{"workspaceId": "required", "stepId": "required"})
	resp := apitest.DoRequest(s, "POST", "/api/rerun_step", body)
	var out struct {
		ExecutionID string
		Attempt     int
	}
	if err := json.Unmarshal(resp.Body.Bytes(), &out); err != nil || out.ExecutionID != got.StepID+":2" || out.Attempt != 2 {
		t.Fatal(resp.Code, resp.Body)
	}
	var page apitype.RunPage
	_ = json.Unmarshal(apitest.DoRequest(s, "GET", "/api/runs?workspaceId="+w, "").Body.Bytes(), &page)
	if len(page.Runs) != 1 || page.Runs[0].Status != "queued" {
		t.Errorf("the run's status does not match the latest attempt: %+v", page.Runs)
	}
	doc := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+got.RunID, "").Body.String()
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
		sub, err := workflows.ParseSubmission(b, &req)
		if err != nil {
			if base.AsError(err).Code == "internal" {
				t.Fatal(err)
			}
			return
		}
		if sub.Workspace == "" || sub.Module == "" || sub.Target == "" || sub.Delay < 0 || sub.Timeout < 0 ||
			strings.ContainsRune(sub.Workspace+sub.Module+sub.Target+sub.IdempotencyKey, 0) {
			t.Fatalf("accepted %+v", sub)
		}
		for _, a := range sub.Positional {
			if !json.Valid(a.Text) {
				t.Fatalf("argument %s", a.Text)
			}
		}
	})
}
