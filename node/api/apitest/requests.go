package apitest

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/google/go-cmp/cmp"
)

// TwoNodes returns the leader, which has the state of m, and a node that has no state yet and
// forwards requests.
func TwoNodes(m *MemoryNode, noAuth *api.Server) (leader, lagging *api.Server) {
	c := noAuth.Config
	c.NeedsToken = true
	leader = m.Serve(c)
	follower := NewMemoryNode(m.T)
	follower.Behind, follower.Nodes.Leader = true, leader
	return leader, follower.Serve(c)
}

// CaptureResponse returns everything that the server sends within one second.
func CaptureResponse(s *api.Server, q RouteRequest, token string, live bool) string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	r := httptest.NewRequestWithContext(ctx, q.Method, "http://localhost"+q.Path, strings.NewReader(q.Body))
	r.Header.Set("Content-Type", "application/json")
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	if live {
		r.Header.Set("Accept", "text/event-stream")
	}
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, r)
	return fmt.Sprint(w.Code, w.Header(), w.Body)
}

func DecodeReply[T any](t *testing.T, resp *httptest.ResponseRecorder) (doc T) {
	t.Helper()
	if err := json.Unmarshal(resp.Body.Bytes(), &doc); err != nil || resp.Code != 200 {
		t.Fatalf("%d %s", resp.Code, resp.Body)
	}
	return doc
}

func OpenAudit(t *testing.T) *audit.Log {
	t.Helper()
	l, err := audit.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// AuditLines returns the entries of l, one line each, without times and IDs.
func AuditLines(t *testing.T, l *audit.Log) (lines []string) {
	t.Helper()
	entries, err := l.Read(audit.Query{Limit: 1000})
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		subject := fmt.Sprint(e.About["name"], e.About["module"])
		if e.Time == 0 || e.From != "192.0.2.1" {
			t.Errorf("an entry has no time or source address: %+v", e)
		}
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s %s %s %s %s", e.Who, e.Role, e.Request, e.Outcome, subject)))
	}
	return lines
}

func JSONText(value any) string {
	data, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return string(data)
}

const FileSchema = `{"title": "a file", "type": "object", "properties": {"asset": {"type": "string"}}, "required": ["asset"], "additionalProperties": false}`

// leaderTransport calls the leader as its peer port does.
type leaderTransport struct{ leader http.Handler }

func (t leaderTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Host = "localhost"
	rec := httptest.NewRecorder()
	t.leader.ServeHTTP(rec, base.MarkForwarded(r))
	return rec.Result(), nil
}

func GetOverview(t *testing.T, s *api.Server, workspace string) (doc apitype.Overview) {
	t.Helper()
	resp := DoRequest(s, "GET", "/api/overview?workspaceId="+workspace, "")
	if err := json.Unmarshal(resp.Body.Bytes(), &doc); err != nil || resp.Code != 200 {
		t.Fatalf("%d %s", resp.Code, resp.Body)
	}
	return doc
}

// Refusal is the body of an error response.
type Refusal struct {
	Code    string `json:"error"`
	Message string `json:"message"`
	Hint    string `json:"hint"`
	Details any    `json:"details"`
}

// CheckRefusal checks that w is a refusal with the given status and code, and with a message.
func CheckRefusal(t *testing.T, w *httptest.ResponseRecorder, status int, code string, details any) {
	t.Helper()
	var doc Refusal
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

type Details = map[string]any

type SubmitResponse struct{ RunID, StepID, ExecutionID string }

func Submit(t *testing.T, s *api.Server, body map[string]any) SubmitResponse {
	t.Helper()
	encoded, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	w := DoRequest(s, "POST", "/api/submit_workflow", string(encoded))
	var out SubmitResponse
	if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil || w.Code != 200 || w.Header().Get("Coflux-Index") == "" {
		t.Fatalf("%d %v %s", w.Code, w.Header(), w.Body)
	}
	return out
}

// SendAsSlack sends a request with a Slack signature.
func (h *webhookFixture) SendAsSlack(contentType, body string) *httptest.ResponseRecorder {
	timestamp := fmt.Sprint(time.Now().Unix())
	mac := hmac.New(sha256.New, []byte(h.Secret))
	fmt.Fprintf(mac, "v0:%s:%s", timestamp, body)
	return DoRequest(h.S, "POST", h.Path, body, "Content-Type", contentType, "X-Slack-Request-Timestamp", timestamp, "X-Slack-Signature", fmt.Sprintf("v0=%x", mac.Sum(nil)))
}

// MustCreateWorkspace creates a workspace and returns its ID.
func MustCreateWorkspace(t *testing.T, s *api.Server, body string, header ...string) string {
	t.Helper()
	var doc struct{ ID string }
	w := DoRequest(s, "POST", "/api/create_workspace", body, header...)
	if err := json.Unmarshal(w.Body.Bytes(), &doc); err != nil || w.Code != 200 || doc.ID == "" {
		t.Fatal(w.Code, w.Body)
	}
	return doc.ID
}

// MustChange posts a change and checks that it is accepted with an empty response.
func MustChange(t *testing.T, s *api.Server, path, body string) {
	t.Helper()
	if w := DoRequest(s, "POST", "/api/"+path, body); w.Code != 204 || w.Body.Len() != 0 {
		t.Errorf("%s %s: %d %s", path, body, w.Code, w.Body)
	}
}

// LossyState applies each request, and then fails with err.
type LossyState struct {
	base.State
	Err error
}

func (s LossyState) Decide(ctx context.Context, r core.Request) (core.Reply, error) {
	_, _ = s.State.Decide(ctx, r)
	return core.Reply{}, &apitype.UnknownOutcomeError{Err: s.Err}
}

func CheckWriteOutcome(t *testing.T, s *api.Server, path, body string, status int, outcome string) (e apitype.Error) {
	t.Helper()
	r, w := httptest.NewRequest("POST", "http://localhost"+path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Content-Type", "application/json")
	s.Handler().ServeHTTP(w, r)
	if err := json.Unmarshal(w.Body.Bytes(), &e); err != nil || w.Code != status || e.Outcome != outcome ||
		strings.Contains(e.Message, apitype.MayBeApplied) != (outcome == "unknown") {
		t.Fatalf("%s: got %d %s, want %d with outcome %q", path, w.Code, w.Body, status, outcome)
	}
	return e
}
