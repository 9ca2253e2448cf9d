package workflows

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/oklog/ulid/v2"
)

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
		"above the API's size":              {`,"body":"item"`, strings.Repeat("x", base.MaxBody+1), text, 202, ``},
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
			h := apitest.NewWebhookFixture(t, c.options)
			resp := h.Call(c.body, c.header...)
			if c.status != 202 {
				if h.CheckResponse(resp, c.status, c.want); len(h.Runs()) > 0 || h.GetWebhook().Refusal == nil {
					t.Errorf("got %d runs and webhook %+v", len(h.Runs()), h.GetWebhook())
				}
				return
			}
			if len(h.Runs()) != 1 {
				t.Fatal(resp.Code, resp.Body)
			}
			run := h.Runs()[0]
			h.CheckResponse(resp, 202, run.ID)
			var got [][]byte
			for _, a := range h.Store.View().Step(state.StepID{Run: run.ID, Number: 1}).Arguments {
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
	h := apitest.NewWebhookFixture(t, "")
	h.Register(h.Workspace, "shop", map[string]apitype.Definition{"order": {Parameters: []apitype.Parameter{{Name: "item", Schema: json.RawMessage(`{"type":"object","title":"` + apitype.FileTitle + `"}`)}}}})
	h.CheckResponse(h.Call(`{"item":{"asset":"A1"}}`), 403, "cannot refer to files")
}

func TestWebhookOptions(t *testing.T) {
	t.Parallel()
	h := apitest.NewWebhookFixture(t, `,"perMinute":5,"headers":{"count":"X-Count"}`)
	for fields, want := range map[string]string{
		`"body":"nothing"`: "has no parameter", `"body":"count","headers":{}`: "item of order needs a default", `"body":"count"`: "both",
		`"headers":{"item":"x-gitlab-token"}`: "cannot be an argument", `"headers":{"item":"a b"}`: "not a valid header name",
		`"sender":"strip"`: "slack, stripe", `"signature":"a b"`: "not a valid header name", `"deliveryId":"id"`: "use header:NAME",
		`"signature":"x-count"`: "cannot be an argument", `"sender":"stripe","headers":{"count":"stripe-signature"}`: "cannot be an argument",
		`"wait":300001`: "five minutes", `"perMinute":-1`: "1 to 6000", `"maxSize":30000000`: "25 MiB",
	} {
		h.CheckResponse(h.Manage("update", ","+fields), 400, want)
	}
	h.CheckResponse(h.Manage("update", `,"module":"shop","target":"ordre"`), 404, "shop/order?")
	h.CheckResponse(h.Manage("add", `,"module":"shop","target":"order"`), 400, "already")
	h.CheckResponse(h.Manage("renew", `,"secret":"short"`), 400, "at least 16")
	h.CheckResponse(h.Manage("update", `,"wait":1000`), 204, "")
	if got := h.GetWebhook(); got.Wait != 1000 || got.PerMinute != 5 || got.Headers["count"] != "X-Count" || got.Path != h.Path || got.Trouble != nil {
		t.Errorf("%+v", got)
	}
	h.Must(&deployments.ArchiveModule{Workspace: h.Workspace, Module: "shop"})
	if h.CheckResponse(h.Call(`{"item":1}`), 404, "shop/order"); h.GetWebhook().Trouble == nil {
		t.Error("the list does not report that the workflow no longer exists")
	}
}

func TestWebhookHasNoRateLimitByDefault(t *testing.T) {
	t.Parallel()
	h := apitest.NewWebhookFixture(t, "")
	const order = `{"item":1}`
	for range 80 {
		h.CheckResponse(h.Call(order), 202, "")
	}
	h.CheckResponse(h.Manage("update", `,"maxSize":1000`), 204, "")
	if got := h.GetWebhook().PerMinute; got != 0 {
		t.Errorf("perMinute = %d, want 0", got)
	}
	h.CheckResponse(h.Manage("update", `,"perMinute":1`), 204, "")
	h.CheckResponse(h.Call(order), 429, "1 per minute")
	h.CheckResponse(h.Manage("update", `,"perMinute":0`), 204, "")
	h.CheckResponse(h.Call(order), 202, "")
}

func TestWebhookDeduplicationAndRateLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := apitest.NewWebhookFixture(t, `,"perMinute":2`)
		const order = `{"item":1}`
		h.CheckResponse(h.Call(`{"zen":"?"}`, "X-GitHub-Event", "ping", "X-GitHub-Delivery", "p"), 200, `"runId":null`)
		h.CheckResponse(h.Call(order, "X-GitHub-Delivery", "a"), 202, `"repeated":false`)
		repeated := `{"runId":"` + h.Runs()[0].ID + `","repeated":true}`
		time.Sleep(20 * time.Second)
		h.CheckResponse(h.Call(order), 202, "")
		resp := h.Call(order, "Idempotency-Key", "b")
		if h.CheckResponse(resp, 429, "2 per minute"); resp.Header().Get("Retry-After") != "40" {
			t.Error(resp.Header())
		}
		h.CheckResponse(h.Call("{}", "X-GitHub-Delivery", "a"), 202, repeated)
		time.Sleep(40 * time.Second)
		h.CheckResponse(h.Manage("pause", ""), 204, "")
		h.CheckResponse(h.Call(order, "Idempotency-Key", "b"), 409, "paused")
		h.CheckResponse(h.Manage("resume", ""), 204, "")
		h.CheckResponse(h.Call(order, "Idempotency-Key", "b"), 202, `"repeated":false`) // the refused request was not recorded
		time.Sleep(71 * time.Hour)
		h.CheckResponse(h.Call(order, "X-GitHub-Delivery", "a"), 202, repeated)
		if got := h.GetWebhook(); len(h.Runs()) != 3 || *got.Outcome != "repeated" || *got.Refusal != "the webhook is paused" || *got.Status != "queued" {
			t.Errorf("got %d runs and webhook %+v", len(h.Runs()), got)
		}
		time.Sleep(time.Hour)
		h.CheckResponse(h.Call(order, "X-GitHub-Delivery", "a"), 202, `"repeated":false`)
	})
}

// Other nodes accept requests concurrently, so the leader repeats the node's checks.
func TestLeaderRechecksWebhookCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := apitest.NewWebhookFixture(t, `,"perMinute":2`)
		row := h.Store.View().Webhook(h.Workspace, "orders")
		decide := func(id, delivery, want string) {
			t.Helper()
			reply, err := h.Decide(t.Context(), &triggers.CallWebhook{RequestID: id, Webhook: row.ID, Sealed: row.Sealed, Delivery: delivery, Module: "shop", Target: "order"})
			got := fmt.Sprint(len(h.Runs()))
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
		h.Manage("pause", "")
		decide(id(), "b", "paused")
		h.Manage("renew", "")
		decide(id(), "a", "unauthorized")
		h.Must(&workspaces.ArchiveWorkspace{Workspace: h.Workspace})
		if decide(id(), "a", "not_found"); h.Store.View().WebhookByID(row.ID) != nil {
			t.Error("the webhook outlives its workspace")
		}
	})
}

func TestWebhookSecrets(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := apitest.NewWebhookFixture(t, "")
		requestID := `,"requestId":"` + ulid.Make().String() + `"`
		renewed := apitest.DecodeReply[apitype.WebhookSecret](t, h.Manage("renew", requestID))
		if retried := apitest.DecodeReply[apitype.WebhookSecret](t, h.Manage("renew", requestID)); retried != renewed || renewed.Secret == h.Secret || renewed.Path != h.Path {
			t.Errorf("%v, then %v and %v", h.WebhookSecret, renewed, retried)
		}
		indexBefore := h.Store.Index()
		for range 20 {
			h.CheckResponse(h.Call(`{"item":1}`), 401, "is wrong")
		}
		if got := h.Store.Index() - indexBefore; got != 1 || *h.GetWebhook().Refusal != "the secret in the URL is wrong" {
			t.Errorf("got %d new entries and webhook %+v", got, h.GetWebhook())
		}
		h.Secret = renewed.Secret
		if h.CheckResponse(h.Call(`{}`), 400, "missing"); !strings.Contains(*h.GetWebhook().Refusal, "missing") {
			t.Errorf("unauthenticated requests hide why the sender was refused: %s", *h.GetWebhook().Refusal)
		}
		_, lagging := apitest.TwoNodes(h.MemoryNode, h.S)
		h.CheckResponse(apitest.DoRequest(lagging, "POST", h.Path, "item=1", "Authorization", "Bearer "+h.Secret, "Content-Type", "application/x-www-form-urlencoded"), 202, "runId")

		other, err := vault.New(bytes.Repeat([]byte{1}, 32))
		if err != nil {
			t.Fatal(err)
		}
		h.S.Secrets = other
		if h.CheckResponse(h.Call(`{"item":1}`), 503, "needs a new secret"); h.GetWebhook().Trouble == nil {
			t.Error("the list does not report that the secret cannot be decrypted")
		}
		h.CheckResponse(h.Manage("remove", ""), 204, "")
		h.CheckResponse(h.Call(`{"item":1}`), 404, "no webhook")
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
			h := apitest.NewWebhookFixture(t, `,"wait":60000`)
			h.OpenSession("S", "n", "n", apitest.WorkflowTarget("shop", "order"))
			responses := make(chan *httptest.ResponseRecorder)
			go func() { responses <- h.Call(`{"item":1}`) }()
			if synctest.Wait(); c.result != nil {
				h.Finish("S", h.Runs()[0].ID+":1:1", *c.result)
			}
			h.CheckResponse(<-responses, c.status, want)
		})
	}
}
