package runs

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/oklog/ulid/v2"
)

// This test covers the blockers that are not visible in the state alone: modules that fail to
// import, and a lost quorum.
func TestWhyOverHTTP(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	run := m.Must(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: w, Module: "shop.flows", Target: "t"}).RunID
	problem := "ModuleNotFoundError: No module named 'x'"
	m.Nodes.Doc = apitype.Nodes{Nodes: []apitype.Node{{Name: "n1", Modules: []apitype.NodeModule{{Name: "shop", Error: &problem}, {Name: "other", Error: &problem}}}}}
	path := "/api/why?workspaceId=" + w + "&runId=" + run
	check := func(kind string, parts ...string) {
		t.Helper()
		var doc apitype.Why
		resp := apitest.DoRequest(s, "GET", path, "")
		if err := json.Unmarshal(resp.Body.Bytes(), &doc); err != nil || len(doc.Causes) == 0 || doc.Causes[0].Kind != kind {
			t.Fatalf("want %s: %d %s", kind, resp.Code, resp.Body)
		}
		for _, part := range parts {
			if !strings.Contains(doc.Causes[len(doc.Causes)-1].Sentence, part) {
				t.Errorf("want %q in %q", part, doc.Causes[len(doc.Causes)-1].Sentence)
			}
		}
	}
	check("queued", run+":1 shop.flows/t is queued: no node serves the workflow", " n1 cannot import shop: "+problem+".")
	m.NoQuorum = true
	check("quorum", "is queued")
	m.NoQuorum = false
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", path+"&step=7", ""), 404, "not_found", nil)
	m.Must(&runs.Cancel{Workspace: w, Execution: run + ":1:1"})
	m.OpenSession("S1", "n1", "alpha", apitest.WorkflowTarget("shop.flows", "t"))
	m.Soft.Sessions["S1"] = query.SoftSession{Serves: m.Soft.Sessions["S1"].Serves, Running: 4}
	for _, priority := range []int{3, 2, 1} {
		run = m.Must(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: w, Module: "shop.flows", Target: "t", Options: state.Options{Priority: &priority}}).RunID
	}
	finishedPath := path
	path = "/api/why?workspaceId=" + w + "&runId=" + run
	check("slot", "it will start when a slot is free on alpha. Its position in the queue for a slot there is 3.")
	s.Loads = func(context.Context) []apitype.Node {
		return []apitype.Node{{ID: "n1", Name: "alpha", Pressure: "memory"}, {ID: "n2", Name: "beta", Pressure: "cpu"}}
	}
	check("slot", "alpha is under memory pressure")
	if body := apitest.DoRequest(s, "GET", path, "").Body.String(); strings.Contains(body, "--concurrency") || strings.Contains(body, "beta") {
		t.Error(body)
	}
	if resp := apitest.DoRequest(s, "GET", finishedPath, ""); !strings.Contains(resp.Body.String(), `{"over":true,"causes":[]}`) {
		t.Error(resp.Body)
	}
}

// The search for causes is bounded, so a large count must not appear to be exact.
func TestWhyMarksCountsAsLowerBounds(t *testing.T) {
	t.Parallel()
	for count, want := range map[int64]string{3: "(and 2 more)", 1100: "(and at least 998 more)"} {
		m, s, w := apitest.NewWatchFixture(t)
		a := m.Submit(w, "m", "flow")
		var last string
		for n := range count {
			last = m.Must(&calls.SubmitStep{Session: "s1", Parent: a.ExecutionID, Number: n + 1, Module: "other", Target: "task", Type: state.TypeTask}).ExecutionID
		}
		m.Must(&calls.AddDependency{Session: "s1", Execution: a.ExecutionID, On: []string{last}})
		if body := apitest.DoRequest(s, "GET", "/api/why?workspaceId="+w+"&runId="+a.RunID, "").Body.String(); !strings.Contains(body, want) {
			t.Errorf("%d calls: want %q in %s", count, want, body)
		}
	}
}
