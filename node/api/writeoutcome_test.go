package api

import (
	"context"
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/hashicorp/go-hclog"
	"github.com/oklog/ulid/v2"
)

// lossyState applies each request, and then fails with err.
type lossyState struct {
	State
	err error
}

func (s lossyState) Decide(ctx context.Context, r core.Request) (core.Reply, error) {
	_, _ = s.State.Decide(ctx, r)
	return core.Reply{}, &apitype.UnknownOutcomeError{Err: s.err}
}

func checkWriteOutcome(t *testing.T, s *Server, path, body string, status int, outcome string) (e apitype.Error) {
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

func eventWithID(id string) string {
	return `{"workspace":"default","key":"paid","requestId":"` + id + `"}`
}

func TestUnknownOutcomeIsRetriedSafely(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, _ := m.server(nil)
	for status, cause := range map[int]error{503: apitype.NoQuorum(), 507: &core.Error{Code: core.CodeDiskFull}, 404: &core.Error{Code: core.CodeNotFound}} {
		s.State = lossyState{m, cause}
		if e := checkWriteOutcome(t, s, "/api/create_token", eventWithID(ulid.Make().String()), status, "unknown"); e.RequestID != "" {
			t.Errorf("a route that does not deduplicate offers a request ID: %+v", e)
		}
		e := checkWriteOutcome(t, s, "/api/send_event", `{"workspace":"default","key":"paid"}`, status, "unknown")
		s.State = m
		before := m.store.Index()
		checkWriteOutcome(t, s, "/api/send_event", eventWithID(e.RequestID), 200, "")
		if m.store.Index() != before {
			t.Errorf("the retry after status %d was applied again", status)
		}
	}
}

func TestRefusedWriteOutcome(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, _ := m.server(nil)
	if e := checkWriteOutcome(t, s, "/api/send_event", eventWithID(ulid.MustNew(1, nil).String()), 409, ""); !strings.Contains(e.Hint, "earlier attempt") {
		t.Errorf("the hint for an expired ID is %q", e.Hint)
	}
	m.noQuorum = true
	checkWriteOutcome(t, s, "/api/send_event", eventWithID(ulid.Make().String()), 503, "not_applied")
}

func TestForwardedWriteWithoutResponse(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s := m.serve(Config{Logger: hclog.NewNullLogger()})
	m.behind = true
	id := ulid.Make().String()
	if e := checkWriteOutcome(t, s, "/api/send_event", eventWithID(id), 503, "unknown"); e.RequestID != id {
		t.Errorf("got request ID %q, want %q", e.RequestID, id)
	}
}

func TestWebhookWithUnknownOutcome(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, workspace := m.server(nil)
	var hook apitype.WebhookSecret
	added := doRequest(s, "POST", "/api/add_webhook", `{"workspaceId":"`+workspace+`","name":"paid","event":"paid"}`)
	if err := json.Unmarshal(added.Body.Bytes(), &hook); err != nil {
		t.Fatal(err)
	}
	s.State = lossyState{m, &core.Error{Code: core.CodeOverloaded, Message: "overloaded"}}
	if e := checkWriteOutcome(t, s, hook.Path+"?secret="+hook.Secret, `{}`, 503, "unknown"); e.RequestID != "" || !strings.Contains(e.Hint, "delivery ID") {
		t.Errorf("got %+v", e)
	}
	if refusal := m.store.View().Webhook(workspace, "paid").Refusal; refusal != "" {
		t.Errorf("the delivery was recorded as refused: %s", refusal)
	}
}

func TestFullDisksKeepTheWriteOutcome(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, _ := m.server(nil)
	s.FullDisks = func(context.Context) []string { return []string{"n1", "n2"} }
	check := func(outcome, advice string) {
		t.Helper()
		e := checkWriteOutcome(t, s, "/api/send_event", eventWithID(ulid.Make().String()), 503, outcome)
		if e.Code != apitype.CodeNoQuorum || !strings.HasPrefix(e.Message, "the disk is full on n1, n2") ||
			!strings.Contains(e.Hint, advice) || strings.Contains(e.Hint, "majority") {
			t.Errorf("outcome %s: got %+v", outcome, e)
		}
	}
	s.State = lossyState{m, apitype.NoQuorum()}
	check("unknown", "requestId")
	s.State, m.noQuorum = m, true
	check("not_applied", "nothing was changed")
}
