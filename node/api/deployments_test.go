package api

import (
	"context"
	"encoding/json"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/google/go-cmp/cmp"
)

func TestDeployAndRollBack(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	deploy := func(bundle, module string, expectedVersion int) string {
		return `{"workspaceId":"` + w + `","name":"shop","bundle":"` + strings.Repeat(bundle, 64) + `","modules":["` + module + `"],"expects":` + strconv.Itoa(expectedVersion) + `}`
	}
	for i, bundle := range []string{"a", "b"} {
		if got := doRequest(s, "POST", "/api/deploy", deploy(bundle, "m", i)); got.Code != 200 || !strings.Contains(got.Body.String(), `"version":`+strconv.Itoa(i+1)) {
			t.Fatalf("%d %s", got.Code, got.Body)
		}
	}
	checkRefusal(t, doRequest(s, "POST", "/api/deploy", deploy("c", "m", 1)), 409, "deployed_meanwhile", map[string]any{"version": "2", "by": ""})
	checkRefusal(t, doRequest(s, "POST", "/api/deploy", deploy("c", "broken", 2)), 422, "import_failed", nil)
	checkRefusal(t, doRequest(s, "POST", "/api/rollback", `{"workspaceId":"`+w+`","name":"shop","version":2}`), 404, "not_found", nil)
	checkRefusal(t, doRequest(s, "POST", "/api/rollback", `{"workspaceId":"`+w+`","name":"other"}`), 404, "not_found", nil)

	m.openSession("S1", "n1", "alpha", state.DeclaredTarget{Module: "m", Name: "flow", Type: state.TypeWorkflow, Code: m.store.View().CodeForModule(w, "m")})
	read := func() (doc map[string]apitype.Deployment) {
		t.Helper()
		if err := json.Unmarshal(doRequest(s, "GET", "/topics/workspaces/"+w+"/deployments", "").Body.Bytes(), &doc); err != nil {
			t.Fatal(err)
		}
		return doc
	}
	if diff := cmp.Diff(map[string]string{"alpha": "", "beta": "no numpy"}, read()["shop"].Nodes); diff != "" {
		t.Error(diff)
	}
	m.openSession("S2", "n2", "beta", state.DeclaredTarget{Module: "m", Name: "train", Type: state.TypeTask, Code: m.store.View().CodeForModule(w, "m"), Resources: state.Amounts{"cpus": state.AmountUnit}})
	if diff := cmp.Diff([]string{"no node that serves the task m/train has cpus=1, which it needs: beta has none"}, read()["shop"].Unmet); diff != "" {
		t.Error(diff)
	}
	if got := doRequest(s, "POST", "/api/rollback", `{"workspaceId":"`+w+`","name":"shop"}`); got.Code != 200 {
		t.Fatalf("%d %s", got.Code, got.Body)
	}
	current := read()["shop"]
	if v := current.Versions[0]; current.Version != 3 || v.From == nil || *v.From != 1 || v.Bundle != strings.Repeat("a", 64) || v.Size != 7 {
		t.Errorf("after the rollback: %+v", current)
	}
	// A second rollback returns to the previously current version.
	if got := doRequest(s, "POST", "/api/rollback", `{"workspaceId":"`+w+`","name":"shop"}`); got.Code != 200 || read()["shop"].Versions[0].Bundle != strings.Repeat("b", 64) {
		t.Errorf("%d %s", got.Code, got.Body)
	}
	// No node has to serve a deployment once another one has taken over its modules.
	if got := doRequest(s, "POST", "/api/deploy", strings.Replace(deploy("d", "m", 0), `"name":"shop"`, `"replace":true,"name":"next"`, 1)); got.Code != 200 {
		t.Fatalf("%d %s", got.Code, got.Body)
	}
	if all := read(); len(all["shop"].Nodes) != 0 || len(all["next"].Nodes) != 2 {
		t.Errorf("nodes of shop = %v, nodes of next = %v", all["shop"].Nodes, all["next"].Nodes)
	}
}

// Code runs only on nodes that serve its workspace. Any other node forwards the trial import to
// such a node, and the request is never forwarded a second time.
func TestTrialImportIsDelegated(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	m.nodes.leader, m.modules.forwardTo = s, "n2"
	body := `{"workspaceId":"` + w + `","name":"shop","bundle":"` + strings.Repeat("a", 64) + `","modules":["m"],"expects":0}`
	if got := doRequest(s, "POST", "/api/deploy", body); got.Code != 200 || m.nodes.forwardedTo != "n2" {
		t.Errorf("%d %s, forwarded to %q", got.Code, got.Body, m.nodes.forwardedTo)
	}
	m.modules.forwardTo = "n3"
	checkRefusal(t, doRequest(s, "POST", "/api/deploy", strings.Replace(body, `:0}`, `:1}`, 1), forwardedHeader, "1"), 422, "import_failed", nil)
}

// An import may take longer than the normal response timeout. If a failed import produced no
// response, the client would keep retrying.
func TestSlowImportFailureReachesClient(t *testing.T) {
	t.Parallel()
	s, w := newMemoryNode(t).server(nil)
	r := httptest.NewRequest("POST", "http://localhost/api/deploy", strings.NewReader(`{"workspaceId":"`+w+`","name":"shop","bundle":"`+strings.Repeat("a", 64)+`","modules":["broken"]}`))
	r.Header.Set("Content-Type", "application/json")
	start, reply := time.Now(), newStreamClient()
	s.Handler().ServeHTTP(reply, r)
	if reply.code != 422 || reply.deadline.Before(start.Add(decideTimeout+replyTimeout)) {
		t.Errorf("status %d, write deadline in %v", reply.code, reply.deadline.Sub(start))
	}
}

// fakeModules finds one workflow in each deployed module.
type fakeModules struct {
	missing     map[string]apitype.MissingWorkflow // by module
	forwardTo   string                             // the node that the next trial import is forwarded to
	staleReason string                             // the reason why outdated code is running
}

// TryCode finds one workflow per module, regardless of the bundle. The module "broken" fails to
// import.
func (m *fakeModules) CompareCode(_, _ string) []state.FunctionChange { return nil }

func (m *fakeModules) TryCode(_ context.Context, _ *state.Workspace, c apitype.DeploymentCode) (modules []core.ModuleManifest, size int64, release func(), err error) {
	if other := m.forwardTo; other != "" {
		m.forwardTo = ""
		return nil, 0, nil, &apitype.Error{Code: apitype.CodeImportFailed, Message: "the workspace is no longer served on this node", ForwardTo: other}
	}
	for _, name := range c.Imports {
		if name == "broken" {
			return nil, 0, nil, &apitype.Error{Code: apitype.CodeImportFailed, Message: "it is broken"}
		}
		modules = append(modules, core.ModuleManifest{Module: name, Workflows: []core.WorkflowDefinition{{Name: "flow", Definition: []byte("{}")}}})
	}
	return modules, 7, func() {}, nil
}

func (m *fakeModules) ImportWarnings(string) []string { return nil }

func (m *fakeModules) KeyWarnings(*state.View, string, string, string) []string { return nil }

func (m *fakeModules) EditionNotes(*state.View, string, string, string) []string { return nil }

func (m *fakeModules) CodeHosts(*state.Workspace, string) []apitype.DeploymentHost {
	return []apitype.DeploymentHost{{ID: "n1", Name: "alpha", Python: "3.12", Slots: 4}, {ID: "n2", Name: "beta", Python: "3.12", ImportError: "no numpy"}}
}

func (m *fakeModules) AwaitEnv(context.Context, string) []string { return nil }

func (m *fakeModules) ReloadIfChanged(context.Context, *state.View, string, string) (bool, string) {
	return false, m.staleReason
}

func (m *fakeModules) AwaitReload(context.Context, *state.View, string, string) (string, bool) {
	return m.staleReason, false
}

func (m *fakeModules) Missing(_ *state.View, flow state.Class) apitype.MissingWorkflow {
	return m.missing[flow.Module]
}

func TestErrorsOfOldVersionsOmitAdviceToDeploy(t *testing.T) {
	t.Parallel()
	for _, advice := range []string{"", ": deploy it again while this node or worker is up", ". Set it with 'coflux env set'. If it is a secret",
		". If yaml is a package, list pyyaml in requirements.txt or pyproject.toml and deploy the project again"} {
		if got := newVersionAdvice.ReplaceAllString("the cause"+advice, ""); got != "the cause" {
			t.Errorf("the error is %q", got)
		}
	}
}
