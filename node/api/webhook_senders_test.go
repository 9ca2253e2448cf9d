package api

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
)

const formType = "application/x-www-form-urlencoded"

// sendAsSlack sends a request with a Slack signature.
func (h *webhookFixture) sendAsSlack(contentType, body string) *httptest.ResponseRecorder {
	timestamp := fmt.Sprint(time.Now().Unix())
	mac := hmac.New(sha256.New, []byte(h.Secret))
	fmt.Fprintf(mac, "v0:%s:%s", timestamp, body)
	return doRequest(h.s, "POST", h.Path, body, "Content-Type", contentType, "X-Slack-Request-Timestamp", timestamp, "X-Slack-Signature", fmt.Sprintf("v0=%x", mac.Sum(nil)))
}

func TestSlackWebhook(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newWebhookFixture(t, `,"body":"item"`)
		const challenge, event = `{"type":"url_verification","challenge":"c4"}`, `{"type":"event_callback","event_id":"Ev1"}`
		h.checkResponse(h.sendAsSlack("application/json", challenge), 401, "--sender slack")
		h.checkResponse(h.manage("update", `,"sender":"Slack"`), 204, "")
		h.checkResponse(h.sendAsSlack("application/json", challenge), 200, `"challenge":"c4"`)
		h.checkResponse(doRequest(h.s, "POST", h.Path, challenge), 401, "X-Slack-Signature")
		h.checkResponse(doRequest(h.s, "POST", h.Path, "ssl_check=1&token=x", "Content-Type", formType), 200, "")
		if len(h.runs()) != 0 {
			t.Fatal("a verification request started a run")
		}
		h.checkResponse(h.sendAsSlack("application/json", event), 200, `"repeated":false`)
		time.Sleep(time.Minute) // a retry has a new timestamp and signature
		h.checkResponse(h.sendAsSlack("application/json", event), 200, `"repeated":true`)
		for range 2 {
			if resp := h.sendAsSlack(formType, "command=/order&text=tea"); resp.Code != 200 || resp.Body.Len() > 0 || len(h.runs()) != 2 {
				t.Errorf("slash command: %d %s, %d runs", resp.Code, resp.Body, len(h.runs()))
			}
		}
		h.checkResponse(h.sendAsSlack(formType, "payload=%5B1%5D"), 200, "")
		if got := h.store.View().Step(state.StepID{Run: *h.getWebhook().RunID, Number: 1}).Arguments[0].Data; string(got) != "[1]" {
			t.Errorf("interaction: got argument %s, want [1]", got)
		}
	})
}

func TestResultsAsSlackMessages(t *testing.T) {
	t.Parallel()
	for result, want := range map[string]string{`null`: ``, `"ordered"`: `{"text":"ordered"}`, `12`: `{"text":"12"}`, `{"blocks":[]}`: `{"blocks":[]}`} {
		w := httptest.NewRecorder()
		if writeMessage(w, json.RawMessage(result)); strings.TrimSpace(w.Body.String()) != want {
			t.Errorf("%s: %s, want %s", result, w.Body, want)
		}
	}
}

func TestOnlySenderOptionsBumpSchemaVersion(t *testing.T) {
	t.Parallel()
	for _, option := range []string{`"sender":"jira"`, `"signature":"X-Sig"`, `"deliveryId":"body:item"`} {
		h := newWebhookFixture(t, `,"perMinute":1,"sender":"","signature":"","deliveryId":""`)
		h.checkResponse(h.call(`{"item":1}`, "Idempotency-Key", "a"), 202, "")
		h.checkResponse(h.call(`{"item":1}`, "Idempotency-Key", "a"), 202, "")
		h.checkResponse(h.call(`{"item":1}`), 429, "")
		schemaBefore := h.store.View().Schema()
		if h.checkResponse(h.manage("update", ","+option), 204, ""); schemaBefore != 2 || h.store.View().Schema() != 3 {
			t.Errorf("%s: schema %d, then %d", option, schemaBefore, h.store.View().Schema())
		}
	}
}

func TestRedeliveryReportsTheFailedRun(t *testing.T) {
	t.Parallel()
	h := newWebhookFixture(t, `,"deliveryId":"body:item"`)
	h.openSession("S", "n", "n", workflowTarget("shop", "order"))
	h.checkResponse(h.call(`{"count":1}`), 400, "no delivery id in body:item")
	h.checkResponse(h.call(`{"item":"a"}`), 202, `"repeated":false}`)
	first := h.runs()[0].ID
	h.finish("S", first+":1:1", state.Result{Type: state.ResultError, Error: &state.Error{Type: "ValueError"}})
	h.checkResponse(h.call(`{"item":"b"}`), 202, `"repeated":false}`)
	resp := h.call(`{"item":"a"}`)
	h.checkResponse(resp, 202, `"repeated":true,"status":"failed"`)
	h.checkResponse(resp, 202, "coflux runs rerun "+first)
	h.checkResponse(h.call(`{"item":"c"}`), 202, `"repeated":false}`)
	if got := h.getWebhook(); *got.RepeatedRunID != first || *got.RepeatedStatus != "failed" || *got.RunID == first || *got.DeliveryID != "body:item" {
		t.Errorf("%+v", got)
	}
}

func TestGetVerifiesWebhookURL(t *testing.T) {
	t.Parallel()
	h := newWebhookFixture(t, `,"body":"item"`)
	h.checkResponse(doRequest(h.s, "GET", h.Path+"?secret="+h.Secret, ""), 405, "POST")
	h = newWebhookFixture(t, `,"body":"item","sender":"jira"`)
	h.checkResponse(doRequest(h.s, "GET", h.Path+"?secret="+h.Secret, ""), 200, "no run was started")
	h.checkResponse(doRequest(h.s, "HEAD", h.Path, ""), 200, "")
	h.checkResponse(doRequest(h.s, "GET", h.Path+"x", ""), 405, "POST")
	h.checkResponse(doRequest(h.s, "GET", h.Path+"?payload=1&secret="+h.Secret, ""), 405, "POST")
	h.checkResponse(doRequest(h.s, "GET", h.Path, "", "Authorization", "Bearer "+h.Secret), 405, "POST")
	if len(h.runs()) > 0 {
		t.Error("a verification request started a run")
	}
}

func TestRefusedDeliveriesRaiseAlerts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newWebhookFixture(t, `,"perMinute":1`)
		h.must(&alerts.PutAlert{Workspace: h.workspace, Name: "ops", On: []string{alerts.AlertMissed}, To: []byte("x")})
		checkAlerts := func(want string) {
			t.Helper()
			var messages []string
			for range 4 {
				time.Sleep(15 * time.Second)
				h.must(&alerts.EvaluateAlerts{})
			}
			for n := range h.store.View().Notifications() {
				var content alerts.NotificationContent
				if err := json.Unmarshal(n.Content, &content); err != nil {
					t.Fatal(err)
				}
				for _, e := range content.Events {
					messages = append(messages, e.Workflow+": "+e.Text)
				}
				h.must(&alerts.SettleNotification{ID: n.ID})
			}
			if len(messages) != min(len(want), 1) || !strings.Contains(strings.Join(messages, ""), want) {
				t.Errorf("alerts %q, want %q", messages, want)
			}
		}
		burst := func() {
			h.checkResponse(h.call(`{"item":1}`), 202, "")
			for range 3 {
				h.checkResponse(doRequest(h.s, "POST", h.Path, `{"item":1}`), 401, "")
				h.checkResponse(h.call(`{"item":1}`), 429, "")
			}
		}
		h.checkResponse(doRequest(h.s, "POST", h.Path, `{"item":1}`), 401, "")
		h.manage("pause", "")
		h.checkResponse(h.call(`{"item":1}`), 409, "")
		h.manage("resume", "")
		checkAlerts("")
		h.checkResponse(h.call(`{}`), 400, "")
		checkAlerts("missing the argument item")
		burst()
		checkAlerts("shop/order: webhook orders refused deliveries above its rate limit")
		burst()
		checkAlerts("")
		time.Sleep(time.Hour)
		burst()
		checkAlerts("--per-minute")
	})
}
