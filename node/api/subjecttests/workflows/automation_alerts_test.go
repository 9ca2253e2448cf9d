package workflows

import (
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
)

func TestAlerts(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.Register(w, "m", map[string]apitype.Definition{"t": {}})
	create := func(fields string) string {
		return `{"name":"ops","on":["failed"],"to":"https://hooks.slack.com/services/secret"` + fields + `}`
	}
	apitest.MustChange(t, s, "create_alert", create(`,"workspaceId":"`+w+`","workflow":"m/t","after":1000`))
	apitest.MustChange(t, s, "create_alert", create(""))
	if res := apitest.DoRequest(s, "POST", "/api/test_alert", `{"name":"ops"}`); res.Code != 200 || strings.TrimSpace(res.Body.String()) != `{"delivered":false,"trouble":null}` {
		t.Errorf("%d %s", res.Code, res.Body)
	}
	list := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/alerts", "").Body.String()
	if strings.Count(list, `"to":"slack at hooks.slack.com"`) != 2 || !strings.Contains(list, `"workflow":"m/t","on":["failed"],"after":1000`) || strings.Contains(list, "secret") {
		t.Errorf("the list is %s", list)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/create_alert", create(`,"workspaceId":"`+w+`","workflow":"m/typo"`)), 404, "not_found", nil)
	for name, body := range map[string]string{
		"duplicate name": create(""), "no such event": create(`,"on":["x"]`), "invalid destination": `{"name":"b","on":["failed"],"to":"ops"}`,
	} {
		if res := apitest.DoRequest(s, "POST", "/api/create_alert", body); res.Code != 400 {
			t.Errorf("%s: %d %s", name, res.Code, res.Body)
		}
	}
	apitest.MustChange(t, s, "delete_alert", `{"name":"ops"}`)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/delete_alert", `{"name":"ops"}`), 404, "not_found", nil)
}

func TestAlertDefaultsAndMissingDestinations(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.Register(w, "m", map[string]apitype.Definition{"t": {Parameters: []apitype.Parameter{{Name: "x"}}}, "bare": {}})
	refusal := apitest.DoRequest(s, "POST", "/api/create_alert", `{"name":"ops","to":"workflow:m/bare"}`)
	apitest.CheckRefusal(t, refusal, 400, "bad_request", nil)
	inWorkspace := `"workspaceId":"` + w + `",`
	for _, scope := range []string{inWorkspace, ""} {
		for _, fields := range []string{
			`"to":"workflow:m/typo"`, `"to":"command:page"`, `"to":"workflow:m/t","workflow":"m/typo"`,
		} {
			res := apitest.DoRequest(s, "POST", "/api/create_alert", `{`+scope+`"name":"ops",`+fields+`}`)
			apitest.CheckRefusal(t, res, 404, "not_found", nil)
		}
	}
	apitest.MustChange(t, s, "create_alert", `{"name":"all","to":"workflow:m/t"}`)
	apitest.MustChange(t, s, "create_alert", `{`+inWorkspace+`"name":"one","workflow":"m/t","to":"workflow:m/t"}`)
	want := map[string]string{
		"all": "disk failed missed node not-finished not-started pool question quota recovered retrying skipped task-failed",
		"one": "failed missed not-finished not-started question recovered retrying skipped task-failed",
	}
	for a := range m.Store.View().Alerts() {
		if got := strings.Join(a.On, " "); got != want[a.Name] {
			t.Errorf("alert %s is on %s, want %s", a.Name, got, want[a.Name])
		}
	}
	m.Register(w, "m", map[string]apitype.Definition{"bare": {}})
	for _, alert := range []string{`"name":"all"`, inWorkspace + `"name":"one"`} {
		apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/test_alert", `{`+alert+`}`), 404, "not_found", nil)
	}
}

func TestAlertTestReportsOutcome(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, _ := m.Server(nil)
	m.Must(&alerts.PutAlert{Name: "ops", On: []string{alerts.AlertFailed}, To: []byte("x")})
	for problem, want := range map[string]string{"": `{"delivered":true,"trouble":null}`, "the server returned 500": `{"delivered":false,"trouble":"the server returned 500"}`} {
		done := make(chan struct{})
		go func() {
			defer close(done)
			for settled := false; !settled; time.Sleep(time.Millisecond) {
				for n := range m.Store.View().Notifications() {
					m.Must(&alerts.SettleNotification{ID: n.ID, Trouble: problem})
					settled = true
				}
			}
		}()
		if res := apitest.DoRequest(s, "POST", "/api/test_alert", `{"name":"ops","timeoutMs":20000}`); res.Code != 200 || strings.TrimSpace(res.Body.String()) != want {
			t.Errorf("%d %s, want %s", res.Code, res.Body, want)
		}
		<-done
		for n := range m.Store.View().Notifications() {
			m.Must(&alerts.SettleNotification{ID: n.ID})
		}
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/test_alert", `{"name":"typo","timeoutMs":20000}`), 404, "not_found", nil)
}
