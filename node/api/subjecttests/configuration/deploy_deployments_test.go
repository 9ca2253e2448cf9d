package configuration

import (
	"encoding/json"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/deploy"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/google/go-cmp/cmp"
)

func TestDeployAndRollBack(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	deploy := func(bundle, module string, expectedVersion int) string {
		return `{"workspaceId":"` + w + `","name":"shop","bundle":"` + strings.Repeat(bundle, 64) + `","modules":["` + module + `"],"expects":` + strconv.Itoa(expectedVersion) + `}`
	}
	for i, bundle := range []string{"a", "b"} {
		if got := apitest.DoRequest(s, "POST", "/api/deploy", deploy(bundle, "m", i)); got.Code != 200 || !strings.Contains(got.Body.String(), `"version":`+strconv.Itoa(i+1)) {
			t.Fatalf("%d %s", got.Code, got.Body)
		}
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/deploy", deploy("c", "m", 1)), 409, "deployed_meanwhile", map[string]any{"version": "2", "by": ""})
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/deploy", deploy("c", "broken", 2)), 422, "import_failed", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/rollback", `{"workspaceId":"`+w+`","name":"shop","version":2}`), 404, "not_found", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/rollback", `{"workspaceId":"`+w+`","name":"other"}`), 404, "not_found", nil)

	m.OpenSession("S1", "n1", "alpha", state.DeclaredTarget{Module: "m", Name: "flow", Type: state.TypeWorkflow, Code: m.Store.View().CodeForModule(w, "m")})
	read := func() (doc map[string]apitype.Deployment) {
		t.Helper()
		if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/deployments", "").Body.Bytes(), &doc); err != nil {
			t.Fatal(err)
		}
		return doc
	}
	if diff := cmp.Diff(map[string]string{"alpha": "", "beta": "no numpy"}, read()["shop"].Nodes); diff != "" {
		t.Error(diff)
	}
	m.OpenSession("S2", "n2", "beta", state.DeclaredTarget{Module: "m", Name: "train", Type: state.TypeTask, Code: m.Store.View().CodeForModule(w, "m"), Resources: state.Amounts{"cpus": state.AmountUnit}})
	if diff := cmp.Diff([]string{"no node that serves the task m/train has cpus=1, which it needs: beta has none"}, read()["shop"].Unmet); diff != "" {
		t.Error(diff)
	}
	if got := apitest.DoRequest(s, "POST", "/api/rollback", `{"workspaceId":"`+w+`","name":"shop"}`); got.Code != 200 {
		t.Fatalf("%d %s", got.Code, got.Body)
	}
	current := read()["shop"]
	if v := current.Versions[0]; current.Version != 3 || v.From == nil || *v.From != 1 || v.Bundle != strings.Repeat("a", 64) || v.Size != 7 {
		t.Errorf("after the rollback: %+v", current)
	}
	// A second rollback returns to the previously current version.
	if got := apitest.DoRequest(s, "POST", "/api/rollback", `{"workspaceId":"`+w+`","name":"shop"}`); got.Code != 200 || read()["shop"].Versions[0].Bundle != strings.Repeat("b", 64) {
		t.Errorf("%d %s", got.Code, got.Body)
	}
	// No node has to serve a deployment once another one has taken over its modules.
	if got := apitest.DoRequest(s, "POST", "/api/deploy", strings.Replace(deploy("d", "m", 0), `"name":"shop"`, `"replace":true,"name":"next"`, 1)); got.Code != 200 {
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
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.Nodes.Leader, m.Modules.ForwardTo = s, "n2"
	body := `{"workspaceId":"` + w + `","name":"shop","bundle":"` + strings.Repeat("a", 64) + `","modules":["m"],"expects":0}`
	if got := apitest.DoRequest(s, "POST", "/api/deploy", body); got.Code != 200 || m.Nodes.ForwardedTo != "n2" {
		t.Errorf("%d %s, forwarded to %q", got.Code, got.Body, m.Nodes.ForwardedTo)
	}
	m.Modules.ForwardTo = "n3"
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/deploy", strings.Replace(body, `:0}`, `:1}`, 1), base.ForwardedHeader, "1"), 422, "import_failed", nil)
}

// An import may take longer than the normal response timeout. If a failed import produced no
// response, the client would keep retrying.
func TestSlowImportFailureReachesClient(t *testing.T) {
	t.Parallel()
	s, w := apitest.NewMemoryNode(t).Server(nil)
	r := httptest.NewRequest("POST", "http://localhost/api/deploy", strings.NewReader(`{"workspaceId":"`+w+`","name":"shop","bundle":"`+strings.Repeat("a", 64)+`","modules":["broken"]}`))
	r.Header.Set("Content-Type", "application/json")
	start, reply := time.Now(), apitest.NewStreamClient()
	s.Handler().ServeHTTP(reply, r)
	if reply.Code != 422 || reply.Deadline.Before(start.Add(base.DecideTimeout+base.ReplyTimeout)) {
		t.Errorf("status %d, write deadline in %v", reply.Code, reply.Deadline.Sub(start))
	}
}

func TestErrorsOfOldVersionsOmitAdviceToDeploy(t *testing.T) {
	t.Parallel()
	for _, advice := range []string{"", ": deploy it again while this node or worker is up", ". Set it with 'coflux env set'. If it is a secret",
		". If yaml is a package, list pyyaml in requirements.txt or pyproject.toml and deploy the project again"} {
		if got := deploy.NewVersionAdvice.ReplaceAllString("the cause"+advice, ""); got != "the cause" {
			t.Errorf("the error is %q", got)
		}
	}
}
