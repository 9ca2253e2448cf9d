package api_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/hashicorp/go-hclog"
	"github.com/oklog/ulid/v2"
)

func eventWithID(id string) string {
	return `{"workspace":"default","key":"paid","requestId":"` + id + `"}`
}

func TestUnknownOutcomeIsRetriedSafely(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, _ := m.Server(nil)
	for status, cause := range map[int]error{503: apitype.NoQuorum(), 507: &core.Error{Code: core.CodeDiskFull}, 404: &core.Error{Code: core.CodeNotFound}} {
		s.State = apitest.LossyState{State: m, Err: cause}
		token := `{"requestId":"` + ulid.Make().String() + `"}`
		if e := apitest.CheckWriteOutcome(t, s, "/api/create_token", token, status, "unknown"); e.RequestID != "" {
			t.Errorf("a route that does not deduplicate offers a request ID: %+v", e)
		}
		e := apitest.CheckWriteOutcome(t, s, "/api/send_event", `{"workspace":"default","key":"paid"}`, status, "unknown")
		s.State = m
		before := m.Store.Index()
		apitest.CheckWriteOutcome(t, s, "/api/send_event", eventWithID(e.RequestID), 200, "")
		if m.Store.Index() != before {
			t.Errorf("the retry after status %d was applied again", status)
		}
	}
}

func TestRefusedWriteOutcome(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, _ := m.Server(nil)
	if e := apitest.CheckWriteOutcome(t, s, "/api/send_event", eventWithID(ulid.MustNew(1, nil).String()), 409, ""); !strings.Contains(e.Hint, "earlier attempt") {
		t.Errorf("the hint for an expired ID is %q", e.Hint)
	}
	m.NoQuorum = true
	apitest.CheckWriteOutcome(t, s, "/api/send_event", eventWithID(ulid.Make().String()), 503, "not_applied")
}

func TestForwardedWriteWithoutResponse(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s := m.Serve(base.Config{Logger: hclog.NewNullLogger()})
	m.Behind = true
	id := ulid.Make().String()
	if e := apitest.CheckWriteOutcome(t, s, "/api/send_event", eventWithID(id), 503, "unknown"); e.RequestID != id {
		t.Errorf("got request ID %q, want %q", e.RequestID, id)
	}
}

func TestWebhookWithUnknownOutcome(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, workspace := m.Server(nil)
	var hook apitype.WebhookSecret
	added := apitest.DoRequest(s, "POST", "/api/add_webhook", `{"workspaceId":"`+workspace+`","name":"paid","event":"paid"}`)
	if err := json.Unmarshal(added.Body.Bytes(), &hook); err != nil {
		t.Fatal(err)
	}
	s.State = apitest.LossyState{State: m, Err: &core.Error{Code: core.CodeOverloaded, Message: "overloaded"}}
	if e := apitest.CheckWriteOutcome(t, s, hook.Path+"?secret="+hook.Secret, `{}`, 503, "unknown"); e.RequestID != "" || !strings.Contains(e.Hint, "delivery ID") {
		t.Errorf("got %+v", e)
	}
	if refusal := m.Store.View().Webhook(workspace, "paid").Refusal; refusal != "" {
		t.Errorf("the delivery was recorded as refused: %s", refusal)
	}
}

func TestFullDisksKeepTheWriteOutcome(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, _ := m.Server(nil)
	s.FullDisks = func(context.Context) []string { return []string{"n1", "n2"} }
	check := func(outcome, advice string) {
		t.Helper()
		e := apitest.CheckWriteOutcome(t, s, "/api/send_event", eventWithID(ulid.Make().String()), 503, outcome)
		if e.Code != apitype.CodeNoQuorum || !strings.HasPrefix(e.Message, "the disk is full on n1, n2") ||
			!strings.Contains(e.Hint, advice) || strings.Contains(e.Hint, "majority") {
			t.Errorf("outcome %s: got %+v", outcome, e)
		}
	}
	s.State = apitest.LossyState{State: m, Err: apitype.NoQuorum()}
	check("unknown", "requestId")
	s.State, m.NoQuorum = m, true
	check("not_applied", "nothing was changed")
}
