package apitest

import (
	"encoding/json"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// webhookFixture is a node with the webhook "orders" for order(item: str, count: int = 1).
type webhookFixture struct {
	*MemoryNode
	apitype.WebhookSecret
	S         *api.Server
	Workspace string
}

func NewWebhookFixture(t *testing.T, options string) *webhookFixture {
	h := &webhookFixture{MemoryNode: NewMemoryNode(t)}
	h.S, h.Workspace = h.Server(nil)
	h.Register(h.Workspace, "shop", map[string]apitype.Definition{"order": {Parameters: []apitype.Parameter{
		{Name: "item"}, {Name: "count", Default: new("1"), Schema: json.RawMessage(`{"type":"integer"}`)}}}})
	h.WebhookSecret = DecodeReply[apitype.WebhookSecret](t, h.Manage("add", `,"module":"shop","target":"order"`+options))
	return h
}

func (h *webhookFixture) Manage(action, fields string) *httptest.ResponseRecorder {
	return DoRequest(h.S, "POST", "/api/"+action+"_webhook", `{"workspaceId":"`+h.Workspace+`","name":"orders"`+fields+`}`)
}

func (h *webhookFixture) Call(body string, header ...string) *httptest.ResponseRecorder {
	return DoRequest(h.S, "POST", h.Path+"?secret="+h.Secret, body, header...)
}

func (h *webhookFixture) Runs() []*state.Run {
	return slices.Collect(h.Store.View().RunsByWorkspace(h.Workspace, 0, ""))
}

func (h *webhookFixture) GetWebhook() apitype.Webhook {
	var all []apitype.Webhook
	if err := json.Unmarshal(DoRequest(h.S, "GET", "/topics/workspaces/"+h.Workspace+"/webhooks", "").Body.Bytes(), &all); err != nil || len(all) != 1 {
		h.T.Fatal(all, err)
	}
	return all[0]
}

func (h *webhookFixture) CheckResponse(resp *httptest.ResponseRecorder, status int, text string) {
	h.T.Helper()
	if resp.Code != status || !strings.Contains(resp.Body.String(), text) {
		h.T.Errorf("%d %s, want %d with %s", resp.Code, resp.Body, status, text)
	}
}
