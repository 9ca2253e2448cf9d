package workflows

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/automation"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
)

const formType = "application/x-www-form-urlencoded"

func TestSlackWebhook(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := apitest.NewWebhookFixture(t, `,"body":"item"`)
		const challenge, event = `{"type":"url_verification","challenge":"c4"}`, `{"type":"event_callback","event_id":"Ev1"}`
		h.CheckResponse(h.SendAsSlack("application/json", challenge), 401, "--sender slack")
		h.CheckResponse(h.Manage("update", `,"sender":"Slack"`), 204, "")
		h.CheckResponse(h.SendAsSlack("application/json", challenge), 200, `"challenge":"c4"`)
		h.CheckResponse(apitest.DoRequest(h.S, "POST", h.Path, challenge), 401, "X-Slack-Signature")
		h.CheckResponse(apitest.DoRequest(h.S, "POST", h.Path, "ssl_check=1&token=x", "Content-Type", formType), 200, "")
		if len(h.Runs()) != 0 {
			t.Fatal("a verification request started a run")
		}
		h.CheckResponse(h.SendAsSlack("application/json", event), 200, `"repeated":false`)
		time.Sleep(time.Minute) // a retry has a new timestamp and signature
		h.CheckResponse(h.SendAsSlack("application/json", event), 200, `"repeated":true`)
		for range 2 {
			if resp := h.SendAsSlack(formType, "command=/order&text=tea"); resp.Code != 200 || resp.Body.Len() > 0 || len(h.Runs()) != 2 {
				t.Errorf("slash command: %d %s, %d runs", resp.Code, resp.Body, len(h.Runs()))
			}
		}
		h.CheckResponse(h.SendAsSlack(formType, "payload=%5B1%5D"), 200, "")
		if got := h.Store.View().Step(state.StepID{Run: *h.GetWebhook().RunID, Number: 1}).Arguments[0].Data; string(got) != "[1]" {
			t.Errorf("interaction: got argument %s, want [1]", got)
		}
	})
}

func TestResultsAsSlackMessages(t *testing.T) {
	t.Parallel()
	for result, want := range map[string]string{`null`: ``, `"ordered"`: `{"text":"ordered"}`, `12`: `{"text":"12"}`, `{"blocks":[]}`: `{"blocks":[]}`} {
		w := httptest.NewRecorder()
		if automation.WriteMessage(w, json.RawMessage(result)); strings.TrimSpace(w.Body.String()) != want {
			t.Errorf("%s: %s, want %s", result, w.Body, want)
		}
	}
}

func TestRedeliveryReportsTheFailedRun(t *testing.T) {
	t.Parallel()
	h := apitest.NewWebhookFixture(t, `,"deliveryId":"body:item"`)
	h.OpenSession("S", "n", "n", apitest.WorkflowTarget("shop", "order"))
	h.CheckResponse(h.Call(`{"count":1}`), 400, "no delivery id in body:item")
	h.CheckResponse(h.Call(`{"item":"a"}`), 202, `"repeated":false}`)
	first := h.Runs()[0].ID
	h.Finish("S", first+":1:1", state.Result{Type: state.ResultError, Error: &state.Error{Type: "ValueError"}})
	h.CheckResponse(h.Call(`{"item":"b"}`), 202, `"repeated":false}`)
	resp := h.Call(`{"item":"a"}`)
	h.CheckResponse(resp, 202, `"repeated":true,"status":"failed"`)
	h.CheckResponse(resp, 202, "coflux runs rerun "+first)
	h.CheckResponse(h.Call(`{"item":"c"}`), 202, `"repeated":false}`)
	if got := h.GetWebhook(); *got.RepeatedRunID != first || *got.RepeatedStatus != "failed" || *got.RunID == first || *got.DeliveryID != "body:item" {
		t.Errorf("%+v", got)
	}
}

func TestGetVerifiesWebhookURL(t *testing.T) {
	t.Parallel()
	h := apitest.NewWebhookFixture(t, `,"body":"item"`)
	h.CheckResponse(apitest.DoRequest(h.S, "GET", h.Path+"?secret="+h.Secret, ""), 405, "POST")
	h = apitest.NewWebhookFixture(t, `,"body":"item","sender":"jira"`)
	h.CheckResponse(apitest.DoRequest(h.S, "GET", h.Path+"?secret="+h.Secret, ""), 200, "no run was started")
	h.CheckResponse(apitest.DoRequest(h.S, "HEAD", h.Path, ""), 200, "")
	h.CheckResponse(apitest.DoRequest(h.S, "GET", h.Path+"x", ""), 405, "POST")
	h.CheckResponse(apitest.DoRequest(h.S, "GET", h.Path+"?payload=1&secret="+h.Secret, ""), 405, "POST")
	h.CheckResponse(apitest.DoRequest(h.S, "GET", h.Path, "", "Authorization", "Bearer "+h.Secret), 405, "POST")
	if len(h.Runs()) > 0 {
		t.Error("a verification request started a run")
	}
}

func TestRefusedDeliveriesRaiseAlerts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := apitest.NewWebhookFixture(t, `,"perMinute":1`)
		h.Must(&alerts.PutAlert{Workspace: h.Workspace, Name: "ops", On: []string{alerts.AlertMissed}, To: []byte("x")})
		checkAlerts := func(want string) {
			t.Helper()
			var messages []string
			for range 4 {
				time.Sleep(15 * time.Second)
				h.Must(&alerts.EvaluateAlerts{})
			}
			for n := range h.Store.View().Notifications() {
				var content alerts.NotificationContent
				if err := json.Unmarshal(n.Content, &content); err != nil {
					t.Fatal(err)
				}
				for _, e := range content.Events {
					messages = append(messages, e.Workflow+": "+e.Text)
				}
				h.Must(&alerts.SettleNotification{ID: n.ID})
			}
			if len(messages) != min(len(want), 1) || !strings.Contains(strings.Join(messages, ""), want) {
				t.Errorf("alerts %q, want %q", messages, want)
			}
		}
		burst := func() {
			h.CheckResponse(h.Call(`{"item":1}`), 202, "")
			for range 3 {
				h.CheckResponse(apitest.DoRequest(h.S, "POST", h.Path, `{"item":1}`), 401, "")
				h.CheckResponse(h.Call(`{"item":1}`), 429, "")
			}
		}
		h.CheckResponse(apitest.DoRequest(h.S, "POST", h.Path, `{"item":1}`), 401, "")
		h.Manage("pause", "")
		h.CheckResponse(h.Call(`{"item":1}`), 409, "")
		h.Manage("resume", "")
		checkAlerts("")
		h.CheckResponse(h.Call(`{}`), 400, "")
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
