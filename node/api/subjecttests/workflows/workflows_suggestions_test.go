package workflows

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/workflows"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

func TestWorkflowSuggestions(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.OpenSession("s1", "n1", "alpha", apitest.WorkflowTarget("shop.flows", "ship"), apitest.TaskTarget("shop.steps", "clean"))
	m.Register(w, "late", map[string]apitype.Definition{"ship": {}})
	m.Register(w, "shop.flows", map[string]apitype.Definition{"ship": {}, "refund": {}})
	m.Modules.Absent = map[string]apitype.MissingWorkflow{"shop.flows": {Served: true}, "old": {Served: true, Stale: true}, "shop.deco": {Served: true, Undecorated: true}}
	for name, want := range map[string]string{
		"shop.flows/shpi": "did you mean shop.flows/ship?", "shop.flow/refund": "did you mean shop.flows/refund?",
		"shop/ship": "did you mean shop.flows/ship?", "warehouse/ship": "no node serves module warehouse: deploy it, or start a node with --repo warehouse; or did you mean late/ship?", "shop.steps/clean": "it is a task, and only workflows can be started",
		"other/thing": "no node serves module other: deploy it, or start a node with --repo other", "shop.flows/anything": "", "old/thing": "if the workflow is new, note that nodes pick up changed code after a restart",
		"old/ship":       "if the workflow is new, note that nodes pick up changed code after a restart, or immediately if they were started with --reload; or did you mean late/ship?",
		"shop.deco/ship": "ship is a regular function in that module: decorate it with @workflow",
	} {
		module, target, _ := strings.Cut(name, "/")
		got := workflows.WorkflowNotFound(s.Service, m.Store.View(), w, module, target)
		if !strings.HasPrefix(got.Hint, want) || want == "" && got.Hint != "" || got.Message != `workflow "`+name+`" does not exist` {
			t.Errorf("%s: %+v", name, got)
		}
	}
	if resp := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/workflows/shop.flows/shpi", ""); resp.Code != 404 {
		t.Errorf("%d %s", resp.Code, resp.Body)
	}
	m.Modules.Absent = map[string]apitype.MissingWorkflow{"shop.late": {Importing: "the node alpha"}}
	if resp := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/workflows/shop.late/ship", ""); resp.Code != 503 || !strings.Contains(resp.Body.String(), "the node alpha is still importing module shop.late") {
		t.Errorf("%d %s", resp.Code, resp.Body)
	}
	m.OpenSession("s9", core.WorkerPrefix+"9", "gpu-box") // a worker opens its session before it declares any targets
	if resp := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/workflows/new/flow", ""); resp.Code != 503 || !strings.Contains(resp.Body.String(), "worker gpu-box is still importing module new") {
		t.Errorf("%d %s", resp.Code, resp.Body)
	}
}
