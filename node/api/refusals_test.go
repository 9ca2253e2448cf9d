package api

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"
)

// refusal is the body of an error response.
type refusal struct {
	Code    string `json:"error"`
	Message string `json:"message"`
	Hint    string `json:"hint"`
	Details any    `json:"details"`
}

// checkRefusal checks that w is a refusal with the given status and code, and with a message.
func checkRefusal(t *testing.T, w *httptest.ResponseRecorder, status int, code string, details any) {
	t.Helper()
	var doc refusal
	if err := json.Unmarshal(w.Body.Bytes(), &doc); err != nil {
		t.Fatalf("no error document: %d %s", w.Code, w.Body)
	}
	if w.Code != status || doc.Code != code {
		t.Errorf("%d %s, want %d %s (%s)", w.Code, doc.Code, status, code, doc.Message)
	}
	if len(strings.Fields(doc.Message)) < 3 || strings.ContainsAny(doc.Message, "\n\x00") || strings.Contains(doc.Message, "%!") || strings.HasSuffix(doc.Message, ".") {
		t.Errorf("message %q does not follow the style of error messages", doc.Message)
	}
	if diff := cmp.Diff(details, doc.Details); diff != "" {
		t.Error(diff)
	}
}

type details = map[string]any

// Each bad input gets a stable code and a message, and changes nothing.
func TestBadBodies(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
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
		{"no fields", "submit_workflow", `{}`, 400, "bad_request", details{"workspaceId": "required", "module": "required", "target": "required", "arguments": "required"}},
		{"null and false", "submit_workflow", `{"workspaceId":null,"module":false,"target":"t","arguments":null}`, 400, "bad_request",
			details{"workspaceId": "required", "module": "required", "arguments": "required"}},
		{"wrong types", "submit_workflow", `{"workspaceId":1,"module":[],"target":{},"arguments":"x"}`, 400, "bad_request",
			details{"workspaceId": "invalid", "module": "invalid", "target": "invalid", "arguments": "invalid"}},
		{"nul in module", "submit_workflow", `{"workspaceId":"` + w + `","module":"m\u0000x","target":"t","arguments":[]}`, 400, "bad_request", details{"module": "invalid"}},
		{"long target", "submit_workflow", `{"workspaceId":"` + w + `","module":"m","target":"` + long + `","arguments":[]}`, 400, "bad_request", details{"target": "invalid"}},
		{"argument not json", "submit_workflow", `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[["json","1"],["json","joe"]]}`, 400, "bad_request",
			details{"arguments.1": "not_json"}},
		{"argument too deep", "submit_workflow", `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[["json","` + strings.Repeat("[", 200) + strings.Repeat("]", 200) + `"]]}`, 400, "bad_request",
			details{"arguments.0": "too_deep"}},
		{"unsupported argument format", "submit_workflow", `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[["pickle","gAS"],["json"]]}`, 400, "bad_request",
			details{"arguments.0": "invalid", "arguments.1": "invalid"}},
		{"negative delay", "submit_workflow", submitBody(`,"delay":-1`), 400, "bad_request", details{"delay": "invalid"}},
		{"fraction", "submit_workflow", submitBody(`,"timeout":1.5`), 400, "bad_request", details{"timeout": "invalid"}},
		{"huge number", "submit_workflow", submitBody(`,"delay":1e400`), 400, "bad_request", details{"delay": "invalid"}},
		{"control character in key", "submit_workflow", submitBody(`,"idempotencyKey":"a\u0000b"`), 400, "bad_request", details{"idempotencyKey": "invalid"}},
		{"not a ulid", "submit_workflow", submitBody(`,"requestId":"7"`), 400, "bad_request", details{"requestId": "invalid"}},
		{"waitFor", "submit_workflow", submitBody(`,"waitFor":[-1]`), 400, "bad_request", details{"waitFor": "invalid"}},
		{"waitFor of the wrong type", "submit_workflow", submitBody(`,"waitFor":true`), 400, "bad_request", details{"waitFor": "invalid"}},
		{"cache without params", "submit_workflow", submitBody(`,"cache":{"maxAge":-1}`), 400, "bad_request",
			details{"cache.params": "invalid", "cache.maxAge": "invalid"}},
		{"cache with a long namespace", "submit_workflow", submitBody(`,"cache":{"params":[],"namespace":"` + strings.Repeat("n", 201) + `"}`), 400, "bad_request",
			details{"cache.namespace": "invalid"}},
		{"defer of the wrong type", "submit_workflow", submitBody(`,"defer":true`), 400, "bad_request", details{"defer": "invalid"}},
		{"defer without params", "submit_workflow", submitBody(`,"defer":{}`), 400, "bad_request", details{"defer.params": "invalid"}},
		{"defer with a negative index", "submit_workflow", submitBody(`,"defer":{"params":[-1]}`), 400, "bad_request", details{"defer.params": "invalid"}},
		{"retries of the wrong type", "submit_workflow", submitBody(`,"retries":2`), 400, "bad_request", details{"retries": "invalid"}},
		{"retries with a non-integer literal", "submit_workflow", submitBody(`,"retries":{"limit":-1,"backoffMin":-5,"backoffMax":1e13}`), 400, "bad_request",
			details{"retries": "invalid"}},
		{"exponential backoff from zero", "submit_workflow", submitBody(`,"retries":{"backoffMax":5,"exponential":true}`), 400, "bad_request",
			details{"retries.exponential": "invalid"}},
		{"negative retries", "submit_workflow", submitBody(`,"retries":{"limit":-1,"backoffMin":-5,"backoffMax":9999999999999}`), 400, "bad_request",
			details{"retries.limit": "invalid", "retries.backoffMin": "invalid", "retries.backoffMax": "invalid"}},
		{"requires", "submit_workflow", submitBody(`,"requires":{"g p":true}`), 400, "bad_request", details{"requires": "invalid"}},
		{"requires a number", "submit_workflow", submitBody(`,"requires":{"gpu":1}`), 400, "bad_request", details{"requires": "invalid"}},
		{"requires null", "submit_workflow", submitBody(`,"requires":{"gpu":null}`), 400, "bad_request", details{"requires": "invalid"}},
		{"requires mixed", "submit_workflow", submitBody(`,"requires":{"gpu":["a",true]}`), 400, "bad_request", details{"requires": "invalid"}},
		{"requires a string", "submit_workflow", submitBody(`,"requires":"gpu"`), 400, "bad_request", details{"requires": "invalid"}},
		{"options of the wrong type", "submit_workflow", submitBody(`,"waitFor":1,"memo":"x","cache":2`), 400, "bad_request",
			details{"waitFor": "invalid", "memo": "invalid", "cache": "invalid"}},
		{"unknown workspace", "submit_workflow", `{"workspaceId":"Wnone","module":"m","target":"t","arguments":[]}`, 404, "not_found", nil},
		{"too large", "submit_workflow", submitBody(`,"x":"` + strings.Repeat("x", maxBody) + `"`), 413, "too_large", details{"limit": float64(maxBody)}},
		{"workspace exists", "create_workspace", `{"name":"default"}`, 400, "bad_request", details{"name": "exists"}},
		{"workspace name", "create_workspace", `{"name":"a b"}`, 400, "bad_request", details{"name": "invalid"}},
		{"workspace without name", "create_workspace", `{}`, 400, "bad_request", details{"name": "required"}},
		{"workspace with an unknown base", "create_workspace", `{"name":"x","baseId":"W"}`, 400, "bad_request", details{"baseId": "invalid"}},
		{"base of the wrong type", "create_workspace", `{"name":"x","baseId":7}`, 400, "bad_request", details{"baseId": "invalid"}},
		{"update without fields", "update_workspace", `{}`, 400, "bad_request", details{"workspaceId": "required"}},
		{"update an unknown workspace", "update_workspace", `{"workspaceId":"Wx","name":"y"}`, 404, "not_found", nil},
		{"update to a bad name", "update_workspace", `{"workspaceId":"` + w + `","name":"a b"}`, 400, "bad_request", details{"name": "invalid"}},
		{"update to an unknown base", "update_workspace", `{"workspaceId":"` + w + `","baseId":"Wx"}`, 400, "bad_request", details{"baseId": "invalid"}},
		{"update to itself as base", "update_workspace", `{"workspaceId":"` + w + `","baseId":"` + w + `"}`, 400, "bad_request", details{"baseId": "invalid"}},
		{"update with an invalid request ID", "update_workspace", `{"workspaceId":"` + w + `","requestId":"7"}`, 400, "bad_request", details{"requestId": "invalid"}},
		{"pause without fields", "pause_workspace", `{}`, 400, "bad_request", details{"workspaceId": "required"}},
		{"pause an unknown workspace", "pause_workspace", `{"workspaceId":"Wx"}`, 404, "not_found", nil},
		{"resume an unknown workspace", "resume_workspace", `{"workspaceId":"Wx"}`, 404, "not_found", nil},
		{"archive an unknown workspace", "archive_workspace", `{"workspaceId":"Wx"}`, 404, "not_found", nil},
		{"register without fields", "register_manifests", `{}`, 400, "bad_request", details{"workspaceId": "required", "manifests": "required"}},
		{"register in an unknown workspace", "register_manifests", `{"workspaceId":"Wx","manifests":{}}`, 404, "not_found", nil},
		{"archive without a module name", "archive_module", `{"workspaceId":"` + w + `"}`, 400, "bad_request", details{"moduleName": "required"}},
		{"archive a module in an unknown workspace", "archive_module", `{"workspaceId":"Wx","moduleName":"m"}`, 404, "not_found", nil},
		{"cancel without fields", "cancel_execution", `{}`, 400, "bad_request", details{"workspaceId": "required", "executionId": "required"}},
		{"cancel a malformed id", "cancel_execution", `{"workspaceId":"` + w + `","executionId":"R:x"}`, 404, "not_found", nil},
		{"cancel an unknown execution", "cancel_execution", `{"workspaceId":"` + w + `","executionId":"Rx:1:1"}`, 404, "not_found", nil},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			indexBefore := m.store.Index()
			checkRefusal(t, doRequest(s, "POST", "/api/"+tt.path, tt.body), tt.status, tt.code, tt.details)
			if m.store.Index() != indexBefore {
				t.Error("the state changed")
			}
		})
	}
}

func TestBadPaths(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	other := doRequest(s, "POST", "/api/create_workspace", `{"name":"a"}`, "X-Project", "acme")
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
		{"GET", "/api/runs", nil, 400, "bad_request", details{"workspaceId": "required"}},
		{"GET", "/api/runs?workspaceId=" + w + "&limit=0", nil, 400, "bad_request", details{"limit": "invalid"}},
		{"GET", "/api/runs?workspaceId=" + w + "&limit=x", nil, 400, "bad_request", details{"limit": "invalid"}},
		{"GET", "/api/runs?workspaceId=" + w + "&search=by:", nil, 400, "bad_request", details{"search": "invalid"}},
		{"GET", "/api/runs?workspaceId=" + w + "&before=x", nil, 400, "bad_request", details{"before": "invalid"}},
		{"GET", "/api/runs?workspaceId=" + w + "&before=5.%00", nil, 400, "bad_request", details{"before": "invalid"}},
		{"GET", "/api/runs?workspaceId=" + w + "&consistency=best", nil, 400, "bad_request", details{"consistency": "invalid"}},
		{"GET", "/api/runs?workspaceId=Wx", nil, 404, "not_found", nil},
		{"GET", "/api/runs?workspaceId=" + created.ID, nil, 404, "not_found", nil},
		{"GET", "/api/await_run?workspaceId=" + w, nil, 400, "bad_request", details{"runId": "required"}},
		{"GET", "/api/await_run?workspaceId=" + w + "&runId=R&timeoutMs=-1", nil, 400, "bad_request", details{"timeoutMs": "invalid"}},
		{"GET", "/api/await_run?workspaceId=" + w + "&runId=Rx", nil, 404, "not_found", nil},
		{"GET", "/api/trace", nil, 400, "bad_request", details{"execution": "required"}},
		{"GET", "/topics/workspaces/" + w + "/runs/Rx", nil, 404, "not_found", nil},
		{"GET", "/topics/workspaces/" + w + "/runs/Rx", []string{"Accept", "text/event-stream"}, 404, "not_found", nil},
		{"GET", "/topics/workspaces/" + w + "/runs/R%00x", nil, 404, "not_found", nil},
		{"GET", "/topics/workspaces/" + w + "/workflows/m/t", nil, 404, "not_found", nil},
		{"GET", "/topics/workspaces/" + created.ID + "/queue", nil, 404, "not_found", nil},
		{"GET", "/topics/workspaces/" + w + "/queue", []string{"X-Project", "acme"}, 404, "not_found", nil},
		{"GET", "/topics/workspaces/" + w + "/queue", []string{"Host", "acme.localhost:7777"}, 404, "not_found", nil},
		{"GET", "/topics/workspaces", []string{"Host", "acme.localhost", "X-Project", "shop"}, 403, "project_mismatch", nil},
		{"GET", "/topics/workspaces", []string{"X-Project", "a b"}, 400, "bad_request", details{"project": "invalid"}},
		{"GET", "/logs", nil, 400, "run_required", nil},
		{"GET", "/logs?run=R&after=zz", nil, 400, "bad_request", details{"after": "invalid"}},
		{"GET", "/logs?run=R&from=x", nil, 400, "bad_request", details{"from": "invalid"}},
		{"GET", "/blobs/" + key, nil, 404, "not_found", nil},
		{"GET", "/blobs/..%2f..%2fnonexistent%2fvictim", nil, 404, "not_found", nil},
		{"GET", "/blobs/" + strings.ToUpper(key), nil, 404, "not_found", nil},
		{"PUT", "/blobs/" + key, nil, 400, "hash_mismatch", nil},
		{"PUT", "/blobs/..%2fx", nil, 400, "invalid_key", nil},
		{"PUT", "/blobs/" + key + "%0a", nil, 400, "invalid_key", nil},
	}
	indexBefore := m.store.Index()
	for _, tt := range tests {
		t.Run(tt.method+" "+tt.path, func(t *testing.T) {
			checkRefusal(t, doRequest(s, tt.method, tt.path, "", tt.header...), tt.status, tt.code, tt.details)
		})
	}
	if m.store.Index() != indexBefore {
		t.Error("the state changed")
	}
}

func TestWithoutQuorum(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	run := m.must(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: w, Module: "m", Target: "t"}).RunID
	m.noQuorum = true
	body := `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[]}`
	checkRefusal(t, doRequest(s, "POST", "/api/submit_workflow", body), 503, "no_quorum", nil)
	checkRefusal(t, doRequest(s, "GET", "/topics/workspaces", ""), 503, "no_quorum", nil)
	stale := doRequest(s, "GET", "/topics/workspaces?consistency=stale", "")
	if stale.Code != 200 || stale.Header().Get("Coflux-Stale-For") != "1500" || stale.Header().Get("Coflux-Index") != "2" {
		t.Errorf("%d %v", stale.Code, stale.Header())
	}
	for _, path := range []string{"/api/nodes", "/healthz", "/readyz", "/api/discover", "/logs?run=" + run} {
		if w := doRequest(s, "GET", path, ""); w.Code != 200 {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
	checkRefusal(t, doRequest(s, "GET", "/logs?run=R", ""), 503, "no_quorum", nil) // the run may belong to another project
	m.nodes.notReadyReason = "no leader is known"
	if w := doRequest(s, "GET", "/readyz", ""); w.Code != 503 || strings.TrimSpace(w.Body.String()) != `{"ready":false,"reason":"no leader is known"}` {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	m.noQuorum, m.logs.slow = false, true
	checkRefusal(t, doRequest(s, "GET", "/logs?run="+run+"&grep=x", ""), 504, "timeout", nil)
	m.busy = true
	overloaded := doRequest(s, "POST", "/api/submit_workflow", body)
	checkRefusal(t, overloaded, 503, "overloaded", nil)
	if overloaded.Header().Get("Retry-After") != "1" {
		t.Error("no Retry-After")
	}
}

// TestEveryCodeHasStatus guards against a scheduler error code that would map to status 500.
func TestEveryCodeHasStatus(t *testing.T) {
	t.Parallel()
	for _, code := range []string{core.CodeNotFound, core.CodeBadRequest, core.CodeExpired, core.CodeNotSupported, core.CodeUpgradeNeeded,
		core.CodeFenced, core.CodeCancelled, core.CodeTooLarge, core.CodeUpgradeNeeded} {
		if statuses[code] == 0 || statuses[code] == http.StatusInternalServerError {
			t.Errorf("%s has no status", code)
		}
	}
}
