package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"
)

// nodeWithRuns returns a node with one run in each state. names maps the run IDs to descriptive
// names.
func nodeWithRuns(t testing.TB) (m *memoryNode, s *Server, workspace string, names map[string]string) {
	m = newMemoryNode(t)
	now := time.Now().UnixMilli() - 1000
	m.now = func() int64 { now++; return now } // gives each run a unique timestamp
	s, workspace = m.server(nil)
	m.openSession("s1", "n1", "alpha", workflowTarget("sales", "forecast"), workflowTarget("shop", "forecast"), workflowTarget("shop", "ship"))
	names = map[string]string{}
	start := func(name, module, target string, arguments ...state.Value) string {
		a := m.submit(workspace, module, target, arguments...)
		names[a.RunID] = name
		return a.ExecutionID
	}
	m.finish("s1", start("done", "sales", "forecast", state.Value{Data: []byte(`{"type":"dict","items":["days",30]}`)}), state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}})
	m.finish("s1", start("broken", "sales", "forecast"), state.Result{Type: state.ResultError, Error: &state.Error{Type: "shop.OutOfStock", Message: "no tea\nat all"}})
	m.must(&core.Cancel{Workspace: workspace, Execution: start("cancelled", "shop", "forecast")})
	waiting := start("waiting", "shop", "ship")
	question := m.must(&calls.SubmitInput{Session: "s1", Execution: waiting, Number: 1, Template: "Ship it?\nNow?"}).InputID
	m.must(&calls.AddDependency{Session: "s1", Execution: waiting, On: []string{question}})
	start("running", "shop", "ship")
	start("queued", "shop", "unknown")
	m.archive.runs = []archive.Run{{Run: "Rold", Module: "sales", Target: "forecast", CreatedAt: 1, CompletedAt: 9, Outcome: "abandoned"}}
	names["Rold"] = "abandoned"
	return m, s, workspace, names
}

func TestRunListFilters(t *testing.T) {
	t.Parallel()
	_, s, w, names := nodeWithRuns(t)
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
		resp := doRequest(s, "GET", "/api/runs?workspaceId="+w+query, "")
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
	_, s, w, names := nodeWithRuns(t)
	var page apitype.RunPage
	if err := json.Unmarshal(doRequest(s, "GET", "/api/runs?hours=2&status=failed,completed,waiting&workspaceId="+w, "").Body.Bytes(), &page); err != nil {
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
	m, s, w, names := nodeWithRuns(t)
	for id, name := range names {
		if name == "broken" {
			m.must(&core.RerunStep{RequestID: ulid.Make().String(), Workspace: w, Step: id + ":1"})
		}
	}
	var page apitype.RunPage
	if err := json.Unmarshal(doRequest(s, "GET", "/api/runs?workflow=forecast&workspaceId="+w, "").Body.Bytes(), &page); err != nil {
		t.Fatal(err)
	}
	for _, run := range page.Runs {
		if wasRerun := run.RerunAt > run.CreatedAt; wasRerun != (names[run.RunID] == "broken") {
			t.Errorf("%s: %+v", names[run.RunID], run)
		}
		var steps apitype.Steps
		if err := json.Unmarshal(doRequest(s, "GET", "/topics/workspaces/"+w+"/runs/"+run.RunID+"/steps", "").Body.Bytes(), &steps); err != nil {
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
	m := newMemoryNode(t)
	s, w := m.server(nil)
	m.openSession("s1", "n1", "alpha", workflowTarget("shop", "ship"), workflowTarget("shop", "bill"))
	caller := m.submit(w, "shop", "ship")
	m.must(&calls.SubmitStep{Session: "s1", Parent: caller.ExecutionID, Number: 1, Module: "shop", Target: "bill", Type: state.TypeWorkflow})
	m.archive.runs = []archive.Run{{Run: "Rold", Module: "shop", Target: "old", CreatedAt: 1, CompletedAt: 9, Outcome: "value", RunPreview: archive.RunPreview{Parent: "Rolder"}}}
	var page apitype.RunPage
	if err := json.Unmarshal(doRequest(s, "GET", "/api/runs?workspaceId="+w, "").Body.Bytes(), &page); err != nil {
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
	m, s, w, names := nodeWithRuns(t)
	m.register(w, "sales", map[string]apitype.Definition{"forecast": {Instruction: ptr("Predicts sales.\n\nSlowly.")}, "never": {}})
	for range 40 {
		m.archive.runs = append(m.archive.runs, archive.Run{Module: "sales", Target: "forecast", CreatedAt: 0, CompletedAt: 5, Outcome: "value", RunPreview: archive.RunPreview{Schedule: "nightly"}})
	}
	m.putPack(w)
	var doc map[string]apitype.WorkflowSummary
	if err := json.Unmarshal(doRequest(s, "GET", "/topics/workspaces/"+w+"/workflows", "").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	flow, neverRun := doc["sales/forecast"], doc["sales/never"]
	if len(doc) != 2 || len(neverRun.Runs) != 0 || neverRun.Success != nil || neverRun.MedianMs != nil {
		t.Errorf("%+v", doc)
	}
	if flow.Description != "Predicts sales." || len(flow.Runs) != maxLatestRuns || names[flow.Runs[0].RunID] != "broken" || *flow.Success != 28.0/30 || *flow.MedianMs != 5 {
		t.Errorf("%+v: success %v", flow, *flow.Success)
	}
	if last := flow.Runs[len(flow.Runs)-1]; last.Schedule != "nightly" {
		t.Errorf("the oldest run has lost its schedule: %+v", last)
	}
}

// fakeArchive lists the given runs, but cannot read their contents.
type fakeArchive struct {
	*archive.Reader
	runs  []archive.Run
	scans atomic.Int32 // number of calls to Directory
}

func (a *fakeArchive) List(_ context.Context, _ *state.View, q archive.Query) (out []archive.Run, err error) {
	for _, p := range a.runs {
		if (q.Before == 0 || p.CreatedAt < q.Before || p.CreatedAt == q.Before && p.Run < q.BeforeID) && p.CreatedAt >= q.Since &&
			(q.Target == "" || p.Target == q.Target && (q.Module == "" || p.Module == q.Module)) && (len(q.Outcomes) == 0 || slices.Contains(q.Outcomes, p.Outcome)) {
			out = append(out, p)
		}
	}
	return out[:min(len(out), q.Limit)], nil
}

func (a *fakeArchive) Each(_ context.Context, _ *state.View, q archive.Query) iter.Seq2[*archive.Run, error] {
	return func(yield func(*archive.Run, error) bool) {
		for i := range a.runs {
			if a.runs[i].CreatedAt >= q.Since && !yield(&a.runs[i], nil) {
				return
			}
		}
	}
}

func (a *fakeArchive) Directory(_ context.Context, pack *state.Pack) ([]archive.Run, error) {
	if a.scans.Add(1); pack.BlobKey == "damaged" {
		return nil, errors.New("the file is damaged")
	}
	return a.runs, nil
}

func (a *fakeArchive) Find(_ context.Context, _ *state.Pack, id string) (archive.Run, error) {
	return a.runs[slices.IndexFunc(a.runs, func(r archive.Run) bool { return r.Run == id })], nil
}

// putPack adds the row of a file with all runs of the fake archive.
func (m *memoryNode) putPack(workspace string) {
	pack := &state.Pack{ID: "P0", Workspace: workspace, BlobKey: "key"}
	var ids []string
	for i := range m.archive.runs {
		run := &m.archive.runs[i]
		if run.Run == "" {
			run.Run = fmt.Sprint("R", i)
		}
		ids, pack.Last = append(ids, run.Run), max(pack.Last, run.CreatedAt)
	}
	pack.Runs = state.JoinIDs(ids...)
	m.putRow(pack)
}
