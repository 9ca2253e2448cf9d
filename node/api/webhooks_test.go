package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/oklog/ulid/v2"
)

// webhookFixture is a node with the webhook "orders" for order(item: str, count: int = 1).
type webhookFixture struct {
	*memoryNode
	apitype.WebhookSecret
	s         *Server
	workspace string
}

func newWebhookFixture(t *testing.T, options string) *webhookFixture {
	h := &webhookFixture{memoryNode: newMemoryNode(t)}
	h.s, h.workspace = h.server(nil)
	h.register(h.workspace, "shop", map[string]apitype.Definition{"order": {Parameters: []apitype.Parameter{
		{Name: "item"}, {Name: "count", Default: new("1"), Schema: json.RawMessage(`{"type":"integer"}`)}}}})
	h.WebhookSecret = decodeReply[apitype.WebhookSecret](t, h.manage("add", `,"module":"shop","target":"order"`+options))
	return h
}

func (h *webhookFixture) manage(action, fields string) *httptest.ResponseRecorder {
	return doRequest(h.s, "POST", "/api/"+action+"_webhook", `{"workspaceId":"`+h.workspace+`","name":"orders"`+fields+`}`)
}

func (h *webhookFixture) call(body string, header ...string) *httptest.ResponseRecorder {
	return doRequest(h.s, "POST", h.Path+"?secret="+h.Secret, body, header...)
}

func (h *webhookFixture) runs() []*state.Run {
	return slices.Collect(h.store.View().RunsByWorkspace(h.workspace, 0, ""))
}

func (h *webhookFixture) getWebhook() apitype.Webhook {
	var all []apitype.Webhook
	if err := json.Unmarshal(doRequest(h.s, "GET", "/topics/workspaces/"+h.workspace+"/webhooks", "").Body.Bytes(), &all); err != nil || len(all) != 1 {
		h.t.Fatal(all, err)
	}
	return all[0]
}

func (h *webhookFixture) checkResponse(resp *httptest.ResponseRecorder, status int, text string) {
	h.t.Helper()
	if resp.Code != status || !strings.Contains(resp.Body.String(), text) {
		h.t.Errorf("%d %s, want %d with %s", resp.Code, resp.Body, status, text)
	}
}

func TestWebhookArguments(t *testing.T) {
	t.Parallel()
	form, text := []string{"Content-Type", "application/x-www-form-urlencoded"}, []string{"Content-Type", "text/plain"}
	for name, c := range map[string]struct {
		options, body string
		header        []string
		status        int
		want          string // the arguments, or a substring of the refusal
	}{
		"JSON":                              {"", `{"count":2,"item":{"a":1.50}}`, nil, 202, `{"type":"dict","items":["a",1.50]} 2`},
		"form":                              {"", `item=tea&count=3`, form, 202, `"tea" 3`},
		"any host":                          {"", `{"item":1}`, []string{"Host", "hooks.example.com", "Origin", "https://shop.example.com"}, 202, `1`},
		"whole body as text":                {`,"body":"item"`, `12`, text, 202, `"12"`},
		"whole body as form":                {`,"body":"item"`, `item=1`, form, 202, `{"type":"dict","items":["item","1"]}`},
		"header":                            {`,"body":"item","headers":{"count":"X-Count"}`, `[]`, []string{"x-count", "7"}, 202, `[] 7`},
		"above the default size":            {`,"body":"item","maxSize":2000000`, strings.Repeat("x", maxBody+1), text, 202, ``},
		"forged header":                     {`,"headers":{"count":"X-Count"}`, `{"item":1,"count":2}`, nil, 400, "comes from a header"},
		"wrong type":                        {"", `{"item":1,"count":"x"}`, nil, 400, "must be a whole number"},
		"unknown field":                     {"", `{"item":1,"ref":2}`, nil, 400, "--body PARAMETER"},
		"empty":                             {"", ``, nil, 400, "missing the argument item"},
		"text body without named arguments": {"", `tea`, text, 400, "has no named arguments"},
		"too large":                         {`,"maxSize":10`, `{"item":"tea"}`, nil, 413, "is larger than the 10 bytes"},
		"too deeply nested":                 {`,"body":"item"`, strings.Repeat("[", 200) + strings.Repeat("]", 200), nil, 400, "too deeply"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newWebhookFixture(t, c.options)
			resp := h.call(c.body, c.header...)
			if c.status != 202 {
				if h.checkResponse(resp, c.status, c.want); len(h.runs()) > 0 || h.getWebhook().Refusal == nil {
					t.Errorf("got %d runs and webhook %+v", len(h.runs()), h.getWebhook())
				}
				return
			}
			if len(h.runs()) != 1 {
				t.Fatal(resp.Code, resp.Body)
			}
			run := h.runs()[0]
			h.checkResponse(resp, 202, run.ID)
			var got [][]byte
			for _, a := range h.store.View().Step(state.StepID{Run: run.ID, Number: 1}).Arguments {
				got = append(got, a.Data)
			}
			if text := string(bytes.Join(got, []byte(" "))); text != c.want || run.CreatedBy != "webhook orders" {
				t.Errorf("got arguments %s, created by %s; want arguments %s", text, run.CreatedBy, c.want)
			}
		})
	}
}

// File references are refused, because a sender who knows a file's ID may have no access to the
// file's workspace.
func TestWebhooksRefuseFileReferences(t *testing.T) {
	t.Parallel()
	h := newWebhookFixture(t, "")
	h.register(h.workspace, "shop", map[string]apitype.Definition{"order": {Parameters: []apitype.Parameter{{Name: "item", Schema: json.RawMessage(`{"type":"object","title":"` + apitype.FileTitle + `"}`)}}}})
	h.checkResponse(h.call(`{"item":{"asset":"A1"}}`), 403, "cannot refer to files")
}

func TestWebhookOptions(t *testing.T) {
	t.Parallel()
	h := newWebhookFixture(t, `,"perMinute":5,"headers":{"count":"X-Count"}`)
	for fields, want := range map[string]string{
		`"body":"nothing"`: "has no parameter", `"body":"count","headers":{}`: "item of order needs a default", `"body":"count"`: "both",
		`"headers":{"item":"x-gitlab-token"}`: "cannot be an argument", `"headers":{"item":"a b"}`: "not a valid header name",
		`"sender":"strip"`: "slack, stripe", `"signature":"a b"`: "not a valid header name", `"deliveryId":"id"`: "use header:NAME",
		`"signature":"x-count"`: "cannot be an argument", `"sender":"stripe","headers":{"count":"stripe-signature"}`: "cannot be an argument",
		`"wait":300001`: "five minutes", `"perMinute":0`: "1 to 6000", `"maxSize":30000000`: "25 MiB",
	} {
		h.checkResponse(h.manage("update", ","+fields), 400, want)
	}
	h.checkResponse(h.manage("update", `,"module":"shop","target":"ordre"`), 404, "shop/order?")
	h.checkResponse(h.manage("add", `,"module":"shop","target":"order"`), 400, "already")
	h.checkResponse(h.manage("renew", `,"secret":"short"`), 400, "at least 16")
	h.checkResponse(h.manage("update", `,"wait":1000`), 204, "")
	if got := h.getWebhook(); got.Wait != 1000 || got.PerMinute != 5 || got.Headers["count"] != "X-Count" || got.Path != h.Path || got.Trouble != nil {
		t.Errorf("%+v", got)
	}
	h.must(&deployments.ArchiveModule{Workspace: h.workspace, Module: "shop"})
	if h.checkResponse(h.call(`{"item":1}`), 404, "shop/order"); h.getWebhook().Trouble == nil {
		t.Error("the list does not report that the workflow no longer exists")
	}
}

func TestWebhookDeduplicationAndRateLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newWebhookFixture(t, `,"perMinute":2`)
		const order = `{"item":1}`
		h.checkResponse(h.call(`{"zen":"?"}`, "X-GitHub-Event", "ping", "X-GitHub-Delivery", "p"), 200, `"runId":null`)
		h.checkResponse(h.call(order, "X-GitHub-Delivery", "a"), 202, `"repeated":false`)
		repeated := `{"runId":"` + h.runs()[0].ID + `","repeated":true}`
		time.Sleep(20 * time.Second)
		h.checkResponse(h.call(order), 202, "")
		resp := h.call(order, "Idempotency-Key", "b")
		if h.checkResponse(resp, 429, "2 per minute"); resp.Header().Get("Retry-After") != "40" {
			t.Error(resp.Header())
		}
		h.checkResponse(h.call("{}", "X-GitHub-Delivery", "a"), 202, repeated)
		time.Sleep(40 * time.Second)
		h.checkResponse(h.manage("pause", ""), 204, "")
		h.checkResponse(h.call(order, "Idempotency-Key", "b"), 409, "paused")
		h.checkResponse(h.manage("resume", ""), 204, "")
		h.checkResponse(h.call(order, "Idempotency-Key", "b"), 202, `"repeated":false`) // the refused request was not recorded
		time.Sleep(71 * time.Hour)
		h.checkResponse(h.call(order, "X-GitHub-Delivery", "a"), 202, repeated)
		if got := h.getWebhook(); len(h.runs()) != 3 || *got.Outcome != "repeated" || *got.Refusal != "the webhook is paused" || *got.Status != "queued" {
			t.Errorf("got %d runs and webhook %+v", len(h.runs()), got)
		}
		time.Sleep(time.Hour)
		h.checkResponse(h.call(order, "X-GitHub-Delivery", "a"), 202, `"repeated":false`)
	})
}

// Other nodes accept requests concurrently, so the leader repeats the node's checks.
func TestLeaderRechecksWebhookCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newWebhookFixture(t, `,"perMinute":2`)
		row := h.store.View().Webhook(h.workspace, "orders")
		decide := func(id, delivery, want string) {
			t.Helper()
			reply, err := h.Decide(t.Context(), &triggers.CallWebhook{RequestID: id, Webhook: row.ID, Sealed: row.Sealed, Delivery: delivery, Module: "shop", Target: "order"})
			got := fmt.Sprint(len(h.runs()))
			if reply.Err != nil {
				got = reply.Err.Code
			}
			if err != nil || got != want {
				t.Errorf("%s, want %s: %v", got, want, err)
			}
		}
		id := func() string { return ulid.Make().String() }
		first := id()
		decide(first, "", "1")
		decide(first, "", "1")
		decide(id(), "a", "2")
		decide(id(), "a", "2")
		decide(id(), "b", "rate_limited")
		h.manage("pause", "")
		decide(id(), "b", "paused")
		h.manage("renew", "")
		decide(id(), "a", "unauthorized")
		h.must(&workspaces.ArchiveWorkspace{Workspace: h.workspace})
		if decide(id(), "a", "not_found"); h.store.View().WebhookByID(row.ID) != nil {
			t.Error("the webhook outlives its workspace")
		}
	})
}

func TestWebhookSecrets(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newWebhookFixture(t, "")
		requestID := `,"requestId":"` + ulid.Make().String() + `"`
		renewed := decodeReply[apitype.WebhookSecret](t, h.manage("renew", requestID))
		if retried := decodeReply[apitype.WebhookSecret](t, h.manage("renew", requestID)); retried != renewed || renewed.Secret == h.Secret || renewed.Path != h.Path {
			t.Errorf("%v, then %v and %v", h.WebhookSecret, renewed, retried)
		}
		indexBefore := h.store.Index()
		for range 20 {
			h.checkResponse(h.call(`{"item":1}`), 401, "is wrong")
		}
		if got := h.store.Index() - indexBefore; got != 1 || *h.getWebhook().Refusal != "the secret in the URL is wrong" {
			t.Errorf("got %d new entries and webhook %+v", got, h.getWebhook())
		}
		h.Secret = renewed.Secret
		if h.checkResponse(h.call(`{}`), 400, "missing"); !strings.Contains(*h.getWebhook().Refusal, "missing") {
			t.Errorf("unauthenticated requests hide why the sender was refused: %s", *h.getWebhook().Refusal)
		}
		_, lagging := twoNodes(h.memoryNode, h.s)
		h.checkResponse(doRequest(lagging, "POST", h.Path, "item=1", "Authorization", "Bearer "+h.Secret, "Content-Type", "application/x-www-form-urlencoded"), 202, "runId")

		other, err := vault.New(bytes.Repeat([]byte{1}, 32))
		if err != nil {
			t.Fatal(err)
		}
		h.s.Secrets = other
		if h.checkResponse(h.call(`{"item":1}`), 503, "needs a new secret"); h.getWebhook().Trouble == nil {
			t.Error("the list does not report that the secret cannot be decrypted")
		}
		h.checkResponse(h.manage("remove", ""), 204, "")
		h.checkResponse(h.call(`{"item":1}`), 404, "no webhook")
	})
}

func TestWebhookRespondsWithResult(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]struct {
		status int
		result *state.Result
	}{
		`"result":{"b":[1.50],"a":"2026-01-02"}}`: {200, &state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte(`{"type":"dict","items":["b",{"type":"tuple","items":[1.50]},"a",{"type":"date","value":"2026-01-02"}]}`)}}},
		`its result cannot be sent`:               {200, &state.Result{Type: state.ResultValue, Value: &state.Value{BlobKey: strings.Repeat("a", 64), Size: 9}}},
		`ValueError: sold out"`:                   {422, &state.Result{Type: state.ResultError, Error: &state.Error{Type: "ValueError", Message: "sold out"}}},
		`"repeated":false}`:                       {202, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newWebhookFixture(t, `,"wait":60000`)
			h.openSession("S", "n", "n", workflowTarget("shop", "order"))
			responses := make(chan *httptest.ResponseRecorder)
			go func() { responses <- h.call(`{"item":1}`) }()
			if synctest.Wait(); c.result != nil {
				h.finish("S", h.runs()[0].ID+":1:1", *c.result)
			}
			h.checkResponse(<-responses, c.status, want)
		})
	}
}

func TestUnverifiedBodiesShareABudget(t *testing.T) {
	t.Parallel()
	h := newWebhookFixture(t, "")
	const body, inUse = `{"item":"tea"}`, maxUnverifiedBytes - 20
	signed := func(body string) *httptest.ResponseRecorder {
		return doRequest(h.s, "POST", h.Path, body, "X-Hub-Signature-256", "sha256=00")
	}
	h.s.unverifiedBytes.Store(inUse)
	h.checkResponse(signed(body), 401, "a different secret")
	h.checkResponse(signed(body+body), 503, "overloaded")
	h.checkResponse(h.call(body+strings.Repeat(" ", 100)), 202, "") // a sender that presents the secret is exempt
	if leaked := h.s.unverifiedBytes.Load() - inUse; leaked != 0 {
		t.Errorf("%d bytes were not released", leaked)
	}
}
