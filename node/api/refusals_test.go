package api_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/oklog/ulid/v2"
)

// Each bad input gets a stable code and a message, and changes nothing.
func TestBadBodies(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	submitBody := func(extra string) string {
		return `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[]` + extra + `}`
	}
	long := strings.Repeat("x", 300)
	tests := []struct {
		name, path, body string
		status           int
		code             string
		details          any
	}{
		{"empty", "submit_workflow", ``, 400, "bad_request", "invalid_json"},
		{"invalid json", "submit_workflow", `{`, 400, "bad_request", "invalid_json"},
		{"two documents", "submit_workflow", `{}{}`, 400, "bad_request", "invalid_json"},
		{"list", "submit_workflow", `[]`, 400, "bad_request", "invalid_json"},
		{"null", "submit_workflow", `null`, 400, "bad_request", "invalid_json"},
		{"deeply nested", "submit_workflow", `{"a":` + strings.Repeat("[", 100_000) + strings.Repeat("]", 100_000) + `}`, 400, "bad_request", "invalid_json"},
		{"no fields", "submit_workflow", `{}`, 400, "bad_request", apitest.Details{"workspaceId": "required", "module": "required", "target": "required", "arguments": "required"}},
		{"null and false", "submit_workflow", `{"workspaceId":null,"module":false,"target":"t","arguments":null}`, 400, "bad_request",
			apitest.Details{"workspaceId": "required", "module": "required", "arguments": "required"}},
		{"wrong types", "submit_workflow", `{"workspaceId":1,"module":[],"target":{},"arguments":"x"}`, 400, "bad_request",
			apitest.Details{"workspaceId": "invalid", "module": "invalid", "target": "invalid", "arguments": "invalid"}},
		{"nul in module", "submit_workflow", `{"workspaceId":"` + w + `","module":"m\u0000x","target":"t","arguments":[]}`, 400, "bad_request", apitest.Details{"module": "invalid"}},
		{"long target", "submit_workflow", `{"workspaceId":"` + w + `","module":"m","target":"` + long + `","arguments":[]}`, 400, "bad_request", apitest.Details{"target": "invalid"}},
		{"argument not json", "submit_workflow", `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[["json","1"],["json","joe"]]}`, 400, "bad_request",
			apitest.Details{"arguments.1": "not_json"}},
		{"argument too deep", "submit_workflow", `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[["json","` + strings.Repeat("[", 200) + strings.Repeat("]", 200) + `"]]}`, 400, "bad_request",
			apitest.Details{"arguments.0": "too_deep"}},
		{"unsupported argument format", "submit_workflow", `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[["pickle","gAS"],["json"]]}`, 400, "bad_request",
			apitest.Details{"arguments.0": "invalid", "arguments.1": "invalid"}},
		{"negative delay", "submit_workflow", submitBody(`,"delay":-1`), 400, "bad_request", apitest.Details{"delay": "invalid"}},
		{"fraction", "submit_workflow", submitBody(`,"timeout":1.5`), 400, "bad_request", apitest.Details{"timeout": "invalid"}},
		{"huge number", "submit_workflow", submitBody(`,"delay":1e400`), 400, "bad_request", apitest.Details{"delay": "invalid"}},
		{"control character in key", "submit_workflow", submitBody(`,"idempotencyKey":"a\u0000b"`), 400, "bad_request", apitest.Details{"idempotencyKey": "invalid"}},
		{"not a ulid", "submit_workflow", submitBody(`,"requestId":"7"`), 400, "bad_request", apitest.Details{"requestId": "invalid"}},
		{"waitFor", "submit_workflow", submitBody(`,"waitFor":[-1]`), 400, "bad_request", apitest.Details{"waitFor": "invalid"}},
		{"waitFor of the wrong type", "submit_workflow", submitBody(`,"waitFor":true`), 400, "bad_request", apitest.Details{"waitFor": "invalid"}},
		{"cache without params", "submit_workflow", submitBody(`,"cache":{"maxAge":-1}`), 400, "bad_request",
			apitest.Details{"cache.params": "invalid", "cache.maxAge": "invalid"}},
		{"cache with a long namespace", "submit_workflow", submitBody(`,"cache":{"params":[],"namespace":"` + strings.Repeat("n", 201) + `"}`), 400, "bad_request",
			apitest.Details{"cache.namespace": "invalid"}},
		{"defer of the wrong type", "submit_workflow", submitBody(`,"defer":true`), 400, "bad_request", apitest.Details{"defer": "invalid"}},
		{"defer without params", "submit_workflow", submitBody(`,"defer":{}`), 400, "bad_request", apitest.Details{"defer.params": "invalid"}},
		{"defer with a negative index", "submit_workflow", submitBody(`,"defer":{"params":[-1]}`), 400, "bad_request", apitest.Details{"defer.params": "invalid"}},
		{"retries of the wrong type", "submit_workflow", submitBody(`,"retries":2`), 400, "bad_request", apitest.Details{"retries": "invalid"}},
		{"retries with a non-integer literal", "submit_workflow", submitBody(`,"retries":{"limit":-1,"backoffMin":-5,"backoffMax":1e13}`), 400, "bad_request",
			apitest.Details{"retries": "invalid"}},
		{"exponential backoff from zero", "submit_workflow", submitBody(`,"retries":{"backoffMax":5,"exponential":true}`), 400, "bad_request",
			apitest.Details{"retries.exponential": "invalid"}},
		{"negative retries", "submit_workflow", submitBody(`,"retries":{"limit":-1,"backoffMin":-5,"backoffMax":9999999999999}`), 400, "bad_request",
			apitest.Details{"retries.limit": "invalid", "retries.backoffMin": "invalid", "retries.backoffMax": "invalid"}},
		{"requires", "submit_workflow", submitBody(`,"requires":{"g p":true}`), 400, "bad_request", apitest.Details{"requires": "invalid"}},
		{"requires a number", "submit_workflow", submitBody(`,"requires":{"gpu":1}`), 400, "bad_request", apitest.Details{"requires": "invalid"}},
		{"requires null", "submit_workflow", submitBody(`,"requires":{"gpu":null}`), 400, "bad_request", apitest.Details{"requires": "invalid"}},
		{"requires mixed", "submit_workflow", submitBody(`,"requires":{"gpu":["a",true]}`), 400, "bad_request", apitest.Details{"requires": "invalid"}},
		{"requires a string", "submit_workflow", submitBody(`,"requires":"gpu"`), 400, "bad_request", apitest.Details{"requires": "invalid"}},
		{"options of the wrong type", "submit_workflow", submitBody(`,"waitFor":1,"memo":"x","cache":2`), 400, "bad_request",
			apitest.Details{"waitFor": "invalid", "memo": "invalid", "cache": "invalid"}},
		{"unknown workspace", "submit_workflow", `{"workspaceId":"Wnone","module":"m","target":"t","arguments":[]}`, 404, "not_found", nil},
		{"too large", "submit_workflow", submitBody(`,"x":"` + strings.Repeat("x", base.MaxBody) + `"`), 413, "too_large", apitest.Details{"limit": float64(base.MaxBody)}},
		{"workspace exists", "create_workspace", `{"name":"default"}`, 400, "bad_request", apitest.Details{"name": "exists"}},
		{"workspace name", "create_workspace", `{"name":"a b"}`, 400, "bad_request", apitest.Details{"name": "invalid"}},
		{"workspace without name", "create_workspace", `{}`, 400, "bad_request", apitest.Details{"name": "required"}},
		{"workspace with an unknown base", "create_workspace", `{"name":"x","baseId":"W"}`, 400, "bad_request", apitest.Details{"baseId": "invalid"}},
		{"base of the wrong type", "create_workspace", `{"name":"x","baseId":7}`, 400, "bad_request", apitest.Details{"baseId": "invalid"}},
		{"update without fields", "update_workspace", `{}`, 400, "bad_request", apitest.Details{"workspaceId": "required"}},
		{"update an unknown workspace", "update_workspace", `{"workspaceId":"Wx","name":"y"}`, 404, "not_found", nil},
		{"update to a bad name", "update_workspace", `{"workspaceId":"` + w + `","name":"a b"}`, 400, "bad_request", apitest.Details{"name": "invalid"}},
		{"update to an unknown base", "update_workspace", `{"workspaceId":"` + w + `","baseId":"Wx"}`, 400, "bad_request", apitest.Details{"baseId": "invalid"}},
		{"update to itself as base", "update_workspace", `{"workspaceId":"` + w + `","baseId":"` + w + `"}`, 400, "bad_request", apitest.Details{"baseId": "invalid"}},
		{"update with an invalid request ID", "update_workspace", `{"workspaceId":"` + w + `","requestId":"7"}`, 400, "bad_request", apitest.Details{"requestId": "invalid"}},
		{"pause without fields", "pause_workspace", `{}`, 400, "bad_request", apitest.Details{"workspaceId": "required"}},
		{"pause an unknown workspace", "pause_workspace", `{"workspaceId":"Wx"}`, 404, "not_found", nil},
		{"resume an unknown workspace", "resume_workspace", `{"workspaceId":"Wx"}`, 404, "not_found", nil},
		{"archive an unknown workspace", "archive_workspace", `{"workspaceId":"Wx"}`, 404, "not_found", nil},
		{"register without fields", "register_manifests", `{}`, 400, "bad_request", apitest.Details{"workspaceId": "required", "manifests": "required"}},
		{"register in an unknown workspace", "register_manifests", `{"workspaceId":"Wx","manifests":{}}`, 404, "not_found", nil},
		{"archive without a module name", "archive_module", `{"workspaceId":"` + w + `"}`, 400, "bad_request", apitest.Details{"moduleName": "required"}},
		{"archive a module in an unknown workspace", "archive_module", `{"workspaceId":"Wx","moduleName":"m"}`, 404, "not_found", nil},
		{"cancel without fields", "cancel_execution", `{}`, 400, "bad_request", apitest.Details{"workspaceId": "required", "executionId": "required"}},
		{"cancel a malformed id", "cancel_execution", `{"workspaceId":"` + w + `","executionId":"R:x"}`, 404, "not_found", nil},
		{"cancel an unknown execution", "cancel_execution", `{"workspaceId":"` + w + `","executionId":"Rx:1:1"}`, 404, "not_found", nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			indexBefore := m.Store.Index()
			apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/"+tt.path, tt.body), tt.status, tt.code, tt.details)
			if m.Store.Index() != indexBefore {
				t.Error("the state changed")
			}
		})
	}
}

func TestBadPaths(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	other := apitest.DoRequest(s, "POST", "/api/create_workspace", `{"name":"a"}`, "X-Project", "acme")
	if other.Code != 200 {
		t.Fatal(other.Body)
	}
	var created struct{ ID string }
	_ = json.Unmarshal(other.Body.Bytes(), &created)
	key := strings.Repeat("ab", 32)
	tests := []struct {
		method, path string
		header       []string
		status       int
		code         string
		details      any
	}{
		{"GET", "/", nil, 404, "not_found", nil},
		{"GET", "/api/nothing", nil, 404, "not_found", nil},
		{"GET", "/topics/nothing", nil, 404, "not_found", nil},
		{"GET", "/api/submit_workflow", nil, 405, "method_not_allowed", nil},
		{"DELETE", "/api/runs", nil, 405, "method_not_allowed", nil},
		{"POST", "/topics/workspaces", nil, 405, "method_not_allowed", nil},
		{"DELETE", "/blobs/" + key, nil, 405, "method_not_allowed", nil},
		{"GET", "/api/runs", nil, 400, "bad_request", apitest.Details{"workspaceId": "required"}},
		{"GET", "/api/runs?workspaceId=" + w + "&limit=0", nil, 400, "bad_request", apitest.Details{"limit": "invalid"}},
		{"GET", "/api/runs?workspaceId=" + w + "&limit=x", nil, 400, "bad_request", apitest.Details{"limit": "invalid"}},
		{"GET", "/api/runs?workspaceId=" + w + "&search=by:", nil, 400, "bad_request", apitest.Details{"search": "invalid"}},
		{"GET", "/api/runs?workspaceId=" + w + "&before=x", nil, 400, "bad_request", apitest.Details{"before": "invalid"}},
		{"GET", "/api/runs?workspaceId=" + w + "&before=5.%00", nil, 400, "bad_request", apitest.Details{"before": "invalid"}},
		{"GET", "/api/runs?workspaceId=" + w + "&consistency=best", nil, 400, "bad_request", apitest.Details{"consistency": "invalid"}},
		{"GET", "/api/runs?workspaceId=Wx", nil, 404, "not_found", nil},
		{"GET", "/api/runs?workspaceId=" + created.ID, nil, 404, "not_found", nil},
		{"GET", "/api/await_run?workspaceId=" + w, nil, 400, "bad_request", apitest.Details{"runId": "required"}},
		{"GET", "/api/await_run?workspaceId=" + w + "&runId=R&timeoutMs=-1", nil, 400, "bad_request", apitest.Details{"timeoutMs": "invalid"}},
		{"GET", "/api/await_run?workspaceId=" + w + "&runId=Rx", nil, 404, "not_found", nil},
		{"GET", "/api/trace", nil, 400, "bad_request", apitest.Details{"execution": "required"}},
		{"GET", "/topics/workspaces/" + w + "/runs/Rx", nil, 404, "not_found", nil},
		{"GET", "/topics/workspaces/" + w + "/runs/Rx", []string{"Accept", "text/event-stream"}, 404, "not_found", nil},
		{"GET", "/topics/workspaces/" + w + "/runs/R%00x", nil, 404, "not_found", nil},
		{"GET", "/topics/workspaces/" + w + "/workflows/m/t", nil, 404, "not_found", nil},
		{"GET", "/topics/workspaces/" + created.ID + "/queue", nil, 404, "not_found", nil},
		{"GET", "/topics/workspaces/" + w + "/queue", []string{"X-Project", "acme"}, 404, "not_found", nil},
		{"GET", "/topics/workspaces/" + w + "/queue", []string{"Host", "acme.localhost:7777"}, 404, "not_found", nil},
		{"GET", "/topics/workspaces", []string{"Host", "acme.localhost", "X-Project", "shop"}, 403, "project_mismatch", nil},
		{"GET", "/topics/workspaces", []string{"X-Project", "a b"}, 400, "bad_request", apitest.Details{"project": "invalid"}},
		{"GET", "/logs", nil, 400, "run_required", nil},
		{"GET", "/logs?run=R&after=zz", nil, 400, "bad_request", apitest.Details{"after": "invalid"}},
		{"GET", "/logs?run=R&from=x", nil, 400, "bad_request", apitest.Details{"from": "invalid"}},
		{"GET", "/blobs/" + key, nil, 404, "not_found", nil},
		{"GET", "/blobs/..%2f..%2fnonexistent%2fvictim", nil, 404, "not_found", nil},
		{"GET", "/blobs/" + strings.ToUpper(key), nil, 404, "not_found", nil},
		{"PUT", "/blobs/" + key, nil, 400, "hash_mismatch", nil},
		{"PUT", "/blobs/..%2fx", nil, 400, "invalid_key", nil},
		{"PUT", "/blobs/" + key + "%0a", nil, 400, "invalid_key", nil},
	}
	indexBefore := m.Store.Index()
	for _, tt := range tests {
		t.Run(tt.method+" "+tt.path, func(t *testing.T) {
			apitest.CheckRefusal(t, apitest.DoRequest(s, tt.method, tt.path, "", tt.header...), tt.status, tt.code, tt.details)
		})
	}
	if m.Store.Index() != indexBefore {
		t.Error("the state changed")
	}
}

func TestWithoutQuorum(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	run := m.Must(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: w, Module: "m", Target: "t"}).RunID
	m.NoQuorum = true
	body := `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[]}`
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/submit_workflow", body), 503, "no_quorum", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/topics/workspaces", ""), 503, "no_quorum", nil)
	stale := apitest.DoRequest(s, "GET", "/topics/workspaces?consistency=stale", "")
	if stale.Code != 200 || stale.Header().Get("Coflux-Stale-For") != "1500" || stale.Header().Get("Coflux-Index") != "2" {
		t.Errorf("%d %v", stale.Code, stale.Header())
	}
	for _, path := range []string{"/api/nodes", "/healthz", "/readyz", "/api/discover", "/logs?run=" + run} {
		if w := apitest.DoRequest(s, "GET", path, ""); w.Code != 200 {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/logs?run=R", ""), 503, "no_quorum", nil) // the run may belong to another project
	m.Nodes.NotReadyReason = "no leader is known"
	if w := apitest.DoRequest(s, "GET", "/readyz", ""); w.Code != 503 || strings.TrimSpace(w.Body.String()) != `{"ready":false,"reason":"no leader is known"}` {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	m.NoQuorum, m.Logs.Slow = false, true
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/logs?run="+run+"&grep=x", ""), 504, "timeout", nil)
	m.Busy = true
	overloaded := apitest.DoRequest(s, "POST", "/api/submit_workflow", body)
	apitest.CheckRefusal(t, overloaded, 503, "overloaded", nil)
	if overloaded.Header().Get("Retry-After") != "1" {
		t.Error("no Retry-After")
	}
}

// TestEveryCodeHasStatus guards against a scheduler error code that would map to status 500.
func TestEveryCodeHasStatus(t *testing.T) {
	t.Parallel()
	for _, code := range []string{core.CodeNotFound, core.CodeBadRequest, core.CodeExpired, core.CodeNotSupported, core.CodeUpgradeNeeded,
		core.CodeFenced, core.CodeCancelled, core.CodeTooLarge, core.CodeUpgradeNeeded} {
		if base.Statuses[code] == 0 || base.Statuses[code] == http.StatusInternalServerError {
			t.Errorf("%s has no status", code)
		}
	}
}
