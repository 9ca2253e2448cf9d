package configuration

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	stateapi "github.com/coflux-mesh/coflux/node/api/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"
)

func TestConcurrency(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	flow := apitest.WorkflowTarget("m", "t")
	flow.Limits = []state.DeclaredLimit{{Name: "db", Max: 1}}
	older := flow
	older.Code = "shop@1"
	m.OpenSession("S1", "N1", "n1", flow, older)
	for range 3 {
		m.Must(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: w, Module: "m", Target: "t"})
	}
	readLimit := func() (limit, running, waiting int) {
		l := stateapi.NewLimitsDoc(m.Store.View(), w)["db"]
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
	if l := stateapi.NewLimitsDoc(m.Store.View(), w)["db"]; len(l.Declared) != 1 {
		t.Errorf("a limit that two versions declare is listed as %+v", l.Declared)
	}
	apitest.MustChange(t, s, "set_concurrency", `{"workspaceId":"`+w+`","name":"db","limit":2}`)
	check(2, 2, 1)
	apitest.MustChange(t, s, "clear_concurrency", `{"workspaceId":"`+w+`","name":"db"}`)
	check(1, 2, 1)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/clear_concurrency", `{"workspaceId":"`+w+`","name":"db"}`), 404, "not_found", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/set_concurrency", `{"workspaceId":"`+w+`","name":"db"}`), 400, "bad_request", map[string]any{"limit": "invalid"})
	apitest.MustChange(t, s, "set_concurrency", `{"workspaceId":"`+w+`","name":"db","rate":"3/h"}`)
	if l := stateapi.NewLimitsDoc(m.Store.View(), w)["db"]; *l.Rate != "3/h" || *l.Limit != 1 || l.Set.Limit != nil || l.Declared[0].Rate != nil {
		t.Errorf("after setting a rate: %+v", l)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/set_concurrency", `{"workspaceId":"`+w+`","name":"db","rate":"3 a day"}`), 400, "bad_request", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/set_concurrency", `{"workspaceId":"`+w+`","name":"db","rate":"3/h","limit":1}`), 400, "bad_request", map[string]any{"limit": "invalid"})
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/set_concurrency", `{"workspaceId":"`+w+`","name":"db","limit":-1}`), 400, "bad_request", nil)
}
