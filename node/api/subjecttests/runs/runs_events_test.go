package runs

import (
	"bytes"
	"net/http"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/automation"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/oklog/ulid/v2"
)

// Loading a pickle runs code on a node, so sending one requires a more privileged role than sending
// JSON.
func TestPickledEventsNeedTheWorkerRole(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	open, workspace := m.Server(nil)
	s := m.Serve(base.Config{Logger: open.Logger, NeedsToken: true})
	const pickle = `"pythonValue":"{\"data\":1,\"exact\":\"gARLAS4=\"}"`
	for _, tt := range []struct {
		role, value string
		want        int
	}{
		{core.RoleRead, `"value":1`, http.StatusForbidden},
		{core.RoleSubmit, `"value":1`, http.StatusOK},
		{core.RoleSubmit, pickle, http.StatusForbidden},
		{core.RoleOperate, pickle, http.StatusForbidden},
		{core.RoleWorker, pickle, http.StatusOK},
		{core.RoleWorker, pickle + `,"value":1`, http.StatusBadRequest},
	} {
		token, _ := m.Token(tt.role, 0, "*")
		resp := apitest.DoRequest(s, "POST", "/api/send_event", `{"workspaceId":"`+workspace+`","key":"k",`+tt.value+`}`, "Authorization", "Bearer "+token)
		if resp.Code != tt.want {
			t.Errorf("role %s, body %s: got %d %s, want %d", tt.role, tt.value, resp.Code, resp.Body, tt.want)
		}
	}
}

// A webhook request needs no token, and its body must not be interpreted as a file reference.
func TestEventWebhookNeedsNoToken(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	open, workspace := m.Server(nil)
	s := m.Serve(base.Config{Logger: open.Logger, NeedsToken: true})
	hook := m.Must(&triggers.AddWebhook{Workspace: workspace, Name: "paid", Sealed: m.Secrets.Seal(workspace, automation.WebhookSecretName("paid"), "secret"),
		Terms: state.WebhookConfig{Event: "paid:{id}", PerMinute: 2, MaxSize: 1000}}).Webhook
	for _, want := range []int{http.StatusOK, http.StatusOK, http.StatusTooManyRequests} {
		if resp := apitest.DoRequest(s, "POST", base.HookPath+hook+"?secret=secret", `{"id":7,"type":"ref","index":0}`); resp.Code != want {
			t.Errorf("response = %d %s, want %d", resp.Code, resp.Body, want)
		}
	}
	e := m.Store.View().Event(workspace, 1)
	if e == nil || e.Key != "paid:7" || e.CreatedBy != triggers.WebhookCreator("paid") || !bytes.HasPrefix(e.Value.Data, []byte(`{"type":"dict"`)) {
		t.Errorf("unexpected event: %+v", e)
	}
}

func TestFullEventQueueIsReportedAndCanBeEmptied(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	open, workspace := m.Server(nil)
	s := m.Serve(base.Config{Logger: open.Logger, NeedsToken: true})
	value := state.Value{Data: bytes.Repeat([]byte("1"), 28<<10)}
	for range 2100 { // more than one log entry deletes
		m.Must(&calls.SendEvent{RequestID: ulid.Make().String(), Workspace: workspace, Key: "flood", Value: value})
	}
	owner, _ := m.Token(core.RoleSubmit, 0, "*")
	outsider, _ := m.Token(core.RoleSubmit, 0, "other")
	deletion := `{"workspaceId":"` + workspace + `","key":"flood"}`
	for _, step := range []struct{ token, method, path, body, want string }{
		{outsider, "GET", "/api/diagnostics", "", `"quotas":[]`},
		{outsider, "POST", "/api/delete_events", deletion, `"error"`},
		{owner, "GET", "/api/diagnostics", "", `"consumer":"flood"`},
		{owner, "POST", "/api/delete_events", deletion, `{"count":2100}`},
		{owner, "GET", "/api/diagnostics", "", `"quotas":[]`},
	} {
		if resp := apitest.DoRequest(s, step.method, step.path, step.body, "Authorization", "Bearer "+step.token); !strings.Contains(resp.Body.String(), step.want) {
			t.Errorf("%s returned %s, want %s", step.path, resp.Body, step.want)
		}
	}
}
