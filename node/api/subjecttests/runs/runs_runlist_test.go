package runs

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	schedruns "github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"
)

func TestRunListFilters(t *testing.T) {
	t.Parallel()
	_, s, w, names := apitest.NodeWithRuns(t)
	for query, want := range map[string]string{
		"":                                     "queued running waiting cancelled broken done abandoned",
		"&status=failed":                       "broken abandoned",
		"&status=waiting":                      "waiting",
		"&status=queued,running":               "queued running",
		"&status=completed&workflow=forecast":  "done",
		"&workflow=forecast":                   "cancelled broken done abandoned",
		"&workflow=sales/forecast":             "broken done abandoned",
		"&workflow=shop/forecast&since=2":      "cancelled",
		"&until=2":                             "abandoned",
		"&since=99999999999999":                "",
		"&workflow=nothing&status=failed":      "",
		"&limit=1&status=failed&until=2&hours": "abandoned",
	} {
		resp := apitest.DoRequest(s, "GET", "/api/runs?workspaceId="+w+query, "")
		var page apitype.RunPage
		if err := json.Unmarshal(resp.Body.Bytes(), &page); err != nil || resp.Code != 200 {
			t.Fatalf("%s: %d %s", query, resp.Code, resp.Body)
		}
		var got []string
		for _, run := range page.Runs {
			got = append(got, names[run.RunID])
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q selects %q, want %q", query, got, want)
		}
	}
}

func TestRunListSummaries(t *testing.T) {
	t.Parallel()
	_, s, w, names := apitest.NodeWithRuns(t)
	var page apitype.RunPage
	if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/api/runs?hours=2&status=failed,completed,waiting&workspaceId="+w, "").Body.Bytes(), &page); err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, run := range page.Runs {
		got[names[run.RunID]] = strings.Join([]string{run.Status, run.Arguments, run.Error, run.Question}, "|")
	}
	want := map[string]string{"done": `completed|{"days": 30}||`, "broken": "failed||OutOfStock: no tea|", "waiting": "waiting|||Ship it?", "abandoned": "abandoned|||"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	counts := map[string]int{}
	for _, hour := range page.Hours { // the runs may straddle an hour boundary
		for status, n := range hour.Counts {
			counts[status] += n
		}
	}
	if diff := cmp.Diff(map[string]int{"completed": 1, "failed": 1, "cancelled": 1, "waiting": 1, "running": 1, "queued": 1}, counts); diff != "" || len(page.Hours) != 2 {
		t.Errorf("%d hours: %s", len(page.Hours), diff)
	}
}

// A run that is rerun days later does not report a duration of days.
func TestRerunAt(t *testing.T) {
	t.Parallel()
	m, s, w, names := apitest.NodeWithRuns(t)
	for id, name := range names {
		if name == "broken" {
			m.Must(&schedruns.RerunStep{RequestID: ulid.Make().String(), Workspace: w, Step: id + ":1"})
		}
	}
	var page apitype.RunPage
	if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/api/runs?workflow=forecast&workspaceId="+w, "").Body.Bytes(), &page); err != nil {
		t.Fatal(err)
	}
	for _, run := range page.Runs {
		if wasRerun := run.RerunAt > run.CreatedAt; wasRerun != (names[run.RunID] == "broken") {
			t.Errorf("%s: %+v", names[run.RunID], run)
		}
		var steps apitype.Steps
		if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+run.RunID+"/steps", "").Body.Bytes(), &steps); err != nil {
			t.Fatal(err)
		}
		if at := steps.Steps["1"].RerunAt; at != run.RerunAt {
			t.Errorf("%s: the run's steps document has %d, the run list has %d", names[run.RunID], at, run.RerunAt)
		}
	}
}

// A workflow called by another has its own run, which references the calling run.
func TestRunsReferenceTheirParent(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("shop", "ship"), apitest.WorkflowTarget("shop", "bill"))
	caller := m.Submit(w, "shop", "ship")
	m.Must(&calls.SubmitStep{Session: "s1", Parent: caller.ExecutionID, Number: 1, Module: "shop", Target: "bill", Type: state.TypeWorkflow})
	m.Archive.Runs = []archive.Run{{Run: "Rold", Module: "shop", Target: "old", CreatedAt: 1, CompletedAt: 9, Outcome: "value", RunPreview: archive.RunPreview{Parent: "Rolder"}}}
	var page apitype.RunPage
	if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/api/runs?workspaceId="+w, "").Body.Bytes(), &page); err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, run := range page.Runs {
		got[run.Target] = run.Parent
	}
	if diff := cmp.Diff(map[string]string{"ship": "", "bill": caller.RunID, "old": "Rolder"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestWorkflowSummaries(t *testing.T) {
	t.Parallel()
	m, s, w, names := apitest.NodeWithRuns(t)
	m.Register(w, "sales", map[string]apitype.Definition{"forecast": {Instruction: apitest.Ptr("Predicts sales.\n\nSlowly.")}, "never": {}})
	for range 40 {
		m.Archive.Runs = append(m.Archive.Runs, archive.Run{Module: "sales", Target: "forecast", CreatedAt: 0, CompletedAt: 5, Outcome: "value", RunPreview: archive.RunPreview{Schedule: "nightly"}})
	}
	m.PutPack(w)
	var doc map[string]apitype.WorkflowSummary
	if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/workflows", "").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	flow, neverRun := doc["sales/forecast"], doc["sales/never"]
	if len(doc) != 2 || len(neverRun.Runs) != 0 || neverRun.Success != nil || neverRun.MedianMs != nil {
		t.Errorf("%+v", doc)
	}
	if flow.Description != "Predicts sales." || len(flow.Runs) != runs.MaxLatestRuns || names[flow.Runs[0].RunID] != "broken" || *flow.Success != 28.0/30 || *flow.MedianMs != 5 {
		t.Errorf("%+v: success %v", flow, *flow.Success)
	}
	if last := flow.Runs[len(flow.Runs)-1]; last.Schedule != "nightly" {
		t.Errorf("the oldest run has lost its schedule: %+v", last)
	}
}
