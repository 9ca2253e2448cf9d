package api

import (
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
)

func TestAlerts(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	m.register(w, "m", map[string]apitype.Definition{"t": {}})
	create := func(fields string) string {
		return `{"name":"ops","on":["failed"],"to":"https://hooks.slack.com/services/secret"` + fields + `}`
	}
	mustChange(t, s, "create_alert", create(`,"workspaceId":"`+w+`","workflow":"m/t","after":1000`))
	mustChange(t, s, "create_alert", create(""))
	if res := doRequest(s, "POST", "/api/test_alert", `{"name":"ops"}`); res.Code != 200 || strings.TrimSpace(res.Body.String()) != `{"delivered":false,"trouble":null}` {
		t.Errorf("%d %s", res.Code, res.Body)
	}
	list := doRequest(s, "GET", "/topics/workspaces/"+w+"/alerts", "").Body.String()
	if strings.Count(list, `"to":"slack at hooks.slack.com"`) != 2 || !strings.Contains(list, `"workflow":"m/t","on":["failed"],"after":1000`) || strings.Contains(list, "secret") {
		t.Errorf("the list is %s", list)
	}
	checkRefusal(t, doRequest(s, "POST", "/api/create_alert", create(`,"workspaceId":"`+w+`","workflow":"m/typo"`)), 404, "not_found", nil)
	for name, body := range map[string]string{
		"duplicate name": create(""), "no such event": create(`,"on":["x"]`), "invalid destination": `{"name":"b","on":["failed"],"to":"ops"}`,
	} {
		if res := doRequest(s, "POST", "/api/create_alert", body); res.Code != 400 {
			t.Errorf("%s: %d %s", name, res.Code, res.Body)
		}
	}
	mustChange(t, s, "delete_alert", `{"name":"ops"}`)
	checkRefusal(t, doRequest(s, "POST", "/api/delete_alert", `{"name":"ops"}`), 404, "not_found", nil)
}

func TestAlertTestReportsOutcome(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, _ := m.server(nil)
	m.must(&alerts.PutAlert{Name: "ops", On: []string{alerts.AlertFailed}, To: []byte("x")})
	for problem, want := range map[string]string{"": `{"delivered":true,"trouble":null}`, "the server returned 500": `{"delivered":false,"trouble":"the server returned 500"}`} {
		done := make(chan struct{})
		go func() {
			defer close(done)
			for settled := false; !settled; time.Sleep(time.Millisecond) {
				for n := range m.store.View().Notifications() {
					m.must(&alerts.SettleNotification{ID: n.ID, Trouble: problem})
					settled = true
				}
			}
		}()
		if res := doRequest(s, "POST", "/api/test_alert", `{"name":"ops","timeoutMs":20000}`); res.Code != 200 || strings.TrimSpace(res.Body.String()) != want {
			t.Errorf("%d %s, want %s", res.Code, res.Body, want)
		}
		<-done
		for n := range m.store.View().Notifications() {
			m.must(&alerts.SettleNotification{ID: n.ID})
		}
	}
	checkRefusal(t, doRequest(s, "POST", "/api/test_alert", `{"name":"typo","timeoutMs":20000}`), 404, "not_found", nil)
}
