package operations

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/coder/websocket"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
)

// A worker connects to the requested project over a real socket. Cross-origin requests from web
// pages are refused.
func TestWorkerConnects(t *testing.T) {
	t.Parallel()
	s, _ := apitest.NewMemoryNode(t).Server(nil)
	srv := httptest.NewServer(s.Handler())
	defer srv.Close()
	tests := []struct {
		name   string
		header http.Header
		status int
	}{
		{"worker", http.Header{"X-Project": {"acme"}}, 101},
		{"API version mismatch", http.Header{"X-Api-Version": {"9.9"}}, 409},
		{"cross-origin request", http.Header{"Origin": {"http://evil.test"}}, 403},
		{"invalid project name", http.Header{"X-Project": {"a b"}}, 400},
	}
	for _, tt := range tests {
		conn, res, err := websocket.Dial(t.Context(), srv.URL+"/api/worker", &websocket.DialOptions{HTTPHeader: tt.header})
		if res == nil || res.StatusCode != tt.status {
			t.Fatalf("%s: %v, %v", tt.name, res, err)
		}
		if err != nil {
			continue
		}
		if _, project, err := conn.Read(t.Context()); err != nil || string(project) != "acme" {
			t.Errorf("%s: project %q, %v", tt.name, project, err)
		}
		s.Stop() // closes the connection without any message from the worker
		if _, _, err := conn.Read(t.Context()); err == nil {
			t.Errorf("%s: the connection is still open", tt.name)
		}
		_ = conn.CloseNow()
		s, _ = apitest.NewMemoryNode(t).Server(nil)
		srv.Config.Handler = s.Handler()
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/api/worker", ""), 400, "bad_request", nil)
}

// A guard's report that a worker died affects only that worker's session, and is idempotent.
func TestWorkerDied(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, _ := m.Server(nil)
	m.OpenSession("Sworker", "worker-a", "alpha", apitest.TaskTarget("m", "task"))
	m.OpenSession("Snode", "n1", "beta", apitest.TaskTarget("m", "task"))
	reportDeath := func(session, project string) *httptest.ResponseRecorder {
		return apitest.DoRequest(s, "POST", "/api/worker_died", `{"sessionId":"`+session+`"}`, "X-Project", project)
	}
	apitest.CheckRefusal(t, reportDeath("Sworker", "acme"), 404, "not_found", nil)
	apitest.CheckRefusal(t, reportDeath("Snode", "default"), 404, "not_found", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/worker_died", `{}`), 400, "bad_request", map[string]any{"sessionId": "required"})
	for _, id := range []string{"Sworker", "Snode"} {
		if row := m.Store.View().Session(id); row == nil || row.State != state.SessionOpen {
			t.Errorf("session %s became %+v", id, row)
		}
	}
	for range 2 {
		if w := reportDeath("Sworker", "default"); w.Code != 204 {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	}
	if row := m.Store.View().Session("Sworker"); row != nil && row.State != state.SessionLost {
		t.Errorf("session = %+v, want it lost or deleted", row)
	}
	if w := reportDeath("Sunknown", "default"); w.Code != 204 {
		t.Errorf("unknown session: status %d, want 204", w.Code)
	}
}

// Log lines of executions are stored, and anything else is refused.
func TestPostLogs(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.OpenSession("S1", "n1", "alpha", apitest.WorkflowTarget("m", "flow"))
	a := m.Submit(w, "m", "flow")
	line := func(run, execution string) string {
		return `{"runId":"` + run + `","executionId":"` + execution + `","workspaceId":"` + w + `","timestamp":5,"level":2,"template":"x","seq":99}`
	}
	validBody := `{"batch":"b","messages":[` + line(a.RunID, a.ExecutionID) + `]}`
	if r := apitest.DoRequest(s, "POST", "/logs", validBody); r.Code != 200 || r.Body.String() != "{\"ok\":true}\n" {
		t.Errorf("%d %s", r.Code, r.Body)
	}
	for body, details := range map[string]any{
		`{}`:                map[string]any{"messages": "required"},
		`{"messages":"x"}`:  map[string]any{"messages": "invalid"},
		`{"messages":[{}]}`: map[string]any{"messages.0.executionId": "invalid"},
		`{"messages":[` + line("Rother", a.ExecutionID) + `]}`: map[string]any{"messages.0.executionId": "invalid"},
	} {
		apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/logs", body), 400, "bad_request", details)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/logs", validBody, "X-Project", "acme"), 404, "not_found", nil)
	if len(m.Logs.List) != 1 || m.Logs.List[0].Seq != 0 || m.Logs.List[0].ExecutionID != a.ExecutionID {
		t.Errorf("stored: %+v", m.Logs.List)
	}
}
