package api

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"
)

func TestConcurrency(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	flow := workflowTarget("m", "t")
	flow.Limits = []state.DeclaredLimit{{Name: "db", Max: 1}}
	older := flow
	older.Code = "shop@1"
	m.openSession("S1", "N1", "n1", flow, older)
	for range 3 {
		m.must(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: w, Module: "m", Target: "t"})
	}
	readLimit := func() (limit, running, waiting int) {
		l := newLimitsDoc(m.store.View(), w)["db"]
		return *l.Limit, len(l.Running), l.Waiting
	}
	check := func(want ...int) {
		t.Helper()
		limit, running, waiting := readLimit()
		if diff := cmp.Diff(want, []int{limit, running, waiting}); diff != "" {
			t.Error(diff)
		}
	}
	check(1, 1, 2)
	if l := newLimitsDoc(m.store.View(), w)["db"]; len(l.Declared) != 1 {
		t.Errorf("a limit that two versions declare is listed as %+v", l.Declared)
	}
	mustChange(t, s, "set_concurrency", `{"workspaceId":"`+w+`","name":"db","limit":2}`)
	check(2, 2, 1)
	mustChange(t, s, "clear_concurrency", `{"workspaceId":"`+w+`","name":"db"}`)
	check(1, 2, 1)
	checkRefusal(t, doRequest(s, "POST", "/api/clear_concurrency", `{"workspaceId":"`+w+`","name":"db"}`), 404, "not_found", nil)
	checkRefusal(t, doRequest(s, "POST", "/api/set_concurrency", `{"workspaceId":"`+w+`","name":"db"}`), 400, "bad_request", map[string]any{"limit": "invalid"})
	mustChange(t, s, "set_concurrency", `{"workspaceId":"`+w+`","name":"db","rate":"3/h"}`)
	if l := newLimitsDoc(m.store.View(), w)["db"]; *l.Rate != "3/h" || *l.Limit != 1 || l.Set.Limit != nil || l.Declared[0].Rate != nil {
		t.Errorf("after setting a rate: %+v", l)
	}
	checkRefusal(t, doRequest(s, "POST", "/api/set_concurrency", `{"workspaceId":"`+w+`","name":"db","rate":"3 a day"}`), 400, "bad_request", nil)
	checkRefusal(t, doRequest(s, "POST", "/api/set_concurrency", `{"workspaceId":"`+w+`","name":"db","rate":"3/h","limit":1}`), 400, "bad_request", map[string]any{"limit": "invalid"})
	checkRefusal(t, doRequest(s, "POST", "/api/set_concurrency", `{"workspaceId":"`+w+`","name":"db","limit":-1}`), 400, "bad_request", nil)
}
