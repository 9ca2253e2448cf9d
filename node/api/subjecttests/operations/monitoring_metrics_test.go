package operations

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

func TestMetrics(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.OpenSession("S1", "n1", "alpha", apitest.WorkflowTarget("m", "flow"))
	a := m.Submit(w, "m", "flow")
	point := func(execution, key, value, at string) string {
		return `{"runId":"` + a.RunID + `","executionId":"` + execution + `","workspaceId":"` + w + `","key":` + key + `,"value":` + value + `,"at":` + at + `}`
	}
	validBody := `{"entries":[` + point(a.ExecutionID, `"loss"`, "0.5", "2") + `,` + point(a.ExecutionID, `"loss"`, "0.9", "1") + `]}`
	if r := apitest.DoRequest(s, "POST", "/metrics", validBody); r.Code != 200 || r.Body.String() != "{\"ok\":true}\n" {
		t.Fatalf("%d %s", r.Code, r.Body)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/metrics", validBody, "X-Project", "acme"), 404, "not_found", nil)
	for body, details := range map[string]any{
		`{}`: map[string]any{"entries": "required"},
		`{"entries":[` + point(a.ExecutionID, `""`, "1", "1") + `]}`:     map[string]any{"entries.0": "invalid"},
		`{"entries":[` + point(a.ExecutionID, `"k"`, "null", "1") + `]}`: map[string]any{"entries.0": "invalid"},
		`{"entries":[` + point("Rother:1:1", `"k"`, "1", "1") + `]}`:     map[string]any{"entries.0.executionId": "invalid"},
	} {
		apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/metrics", body), 400, "bad_request", details)
	}
	want := `{"metrics":[{"executionId":"` + a.ExecutionID + `","workspaceId":"` + w + `","key":"loss","value":0.9,"at":1},` +
		`{"executionId":"` + a.ExecutionID + `","workspaceId":"` + w + `","key":"loss","value":0.5,"at":2}],"cursor":"2"}`
	for _, path := range []string{"/metrics?run=" + a.RunID, "/metrics?execution=" + a.ExecutionID, "/metrics?run=Rother&execution=" + a.ExecutionID + "&keys=loss,x"} {
		if r := apitest.DoRequest(s, "GET", path, ""); r.Code != 200 || strings.TrimSpace(r.Body.String()) != want {
			t.Errorf("%s: %d %s", path, r.Code, r.Body)
		}
	}
	if r := apitest.DoRequest(s, "GET", "/metrics?run="+a.RunID+"&after=2", ""); strings.TrimSpace(r.Body.String()) != `{"metrics":[],"cursor":null}` {
		t.Errorf("next page: %s", r.Body)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/metrics", ""), 400, "run_or_execution_required", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/metrics?execution=x", ""), 404, "not_found", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/metrics?run="+a.RunID, "", "X-Project", "acme"), 404, "not_found", nil)
}

// Each execution shows the first definition of each metric key.
func TestRunsShowMetricDefinitions(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.OpenSession("S1", "n1", "alpha", apitest.WorkflowTarget("m", "flow"))
	a := m.Submit(w, "m", "flow")
	define := func(execution, definition string) journal.Entry {
		return journal.Entry{RunID: a.RunID, ExecutionID: execution, Metric: &journal.Metric{Key: "k", Definition: json.RawMessage(definition)}}
	}
	m.Metrics.List = []journal.Entry{define(a.ExecutionID, `{"progress":true}`), define(a.ExecutionID, `{"progress":false}`), define("Rx:1:1", `{}`)}
	var doc struct {
		Steps map[string]struct {
			Executions map[string]struct {
				Metrics map[string]struct{ Progress bool }
			}
		}
	}
	r := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+a.RunID, "")
	if err := json.Unmarshal(r.Body.Bytes(), &doc); err != nil {
		t.Fatal(err, r.Body)
	}
	got := doc.Steps[a.RunID+":1"].Executions["1"].Metrics
	if len(got) != 1 || !got["k"].Progress {
		t.Errorf("metric definitions = %v", got)
	}
}
