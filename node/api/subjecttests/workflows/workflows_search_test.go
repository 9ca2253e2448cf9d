package workflows

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/workflows"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"
)

func TestSearch(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	flow := func(name string) core.WorkflowDefinition {
		return core.WorkflowDefinition{Name: name, Definition: []byte(`{}`)}
	}
	m.Must(&deployments.RegisterManifests{Workspace: w, Modules: []core.ModuleManifest{
		{Module: "shop.orders", Workflows: []core.WorkflowDefinition{flow("daily_report"), flow("orderAll")}},
		{Module: "shop.mail", Workflows: []core.WorkflowDefinition{flow("report")}}}})
	m.Must(&sessions.OpenSession{Session: "S", Project: "default", Workspace: "default", Node: "n", NodeName: "n", Boot: "1", Slots: 1,
		Targets: []state.DeclaredTarget{{Module: "shop.mail", Name: "send_report", Type: state.TypeTask}}})
	m.Must(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: w, Module: "shop.mail", Target: "report"})
	for query, want := range map[string][]string{
		"report":      {"workflow shop.mail/report", "task shop.mail/send_report", "workflow shop.orders/daily_report"},
		"Rep":         {"workflow shop.mail/report", "task shop.mail/send_report", "workflow shop.orders/daily_report"},
		"order":       {"workflow shop.orders/orderAll", "module shop.orders", "workflow shop.orders/daily_report"},
		"ord all":     {"workflow shop.orders/orderAll"},
		"mail/report": {"workflow shop.mail/report", "task shop.mail/send_report"},
		"port":        nil,
		"nothing":     nil,
		"...":         nil,
	} {
		var got []string
		for _, match := range workflows.NewMatches(m.Store.View(), w, query).Matches {
			switch x := match.(type) {
			case apitype.ModuleMatch:
				got = append(got, x.Type+" "+x.Name)
			case apitype.TargetMatch:
				got = append(got, fmt.Sprint(x.Type, " ", x.Module, "/", x.Name))
				if (x.Run != nil) != (x.Name == "report") {
					t.Errorf("%s has run %+v", x.Name, x.Run)
				}
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%q: %s", query, diff)
		}
	}
	rec := apitest.DoRequest(s, "GET", "/api/search?workspaceId="+w+"&query=ord+all", "")
	if rec.Code != http.StatusOK {
		t.Errorf("%d %s", rec.Code, rec.Body)
	}
}
