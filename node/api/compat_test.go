package api_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/compat"
	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestRequiredFieldsAreChecked(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	body := `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[],"priority":7}`
	submit := func(version string) (status int, reply string, changed bool) {
		indexBefore := m.Store.Index()
		resp := apitest.DoRequest(s, "POST", "/api/submit_workflow", body, "X-API-Version", version)
		return resp.Code, resp.Body.String(), m.Store.Index() != indexBefore
	}
	if status, reply, changed := submit("0.11; requires=priority"); status != 200 || !changed {
		t.Errorf("a known field: %d %s", status, reply)
	}
	if status, reply, changed := submit("0.11; requires=priority,color"); status != 409 || changed ||
		!strings.Contains(reply, `"upgrade_needed"`) || !strings.Contains(reply, `does not support color"`) {
		t.Errorf("a future field: %d %s, changed: %v", status, reply, changed)
	}
	if status, reply, changed := submit("9.9; requires=priority"); status != 409 || changed || !strings.Contains(reply, apitype.CodeVersionMismatch) {
		t.Errorf("another version: %d %s", status, reply)
	}
}

// A forwarded request is checked for unsupported fields even if the client, such as the web UI,
// declares no required fields.
func TestForwardingToOlderNode(t *testing.T) { // not parallel, because it changes compat.Added
	added := compat.Added
	t.Cleanup(func() { compat.Added = added })
	compat.Added = compat.Table{"POST /api/submit_workflow": {{Name: "priority"}, {Name: "tenant"}}}
	leader := apitest.NewMemoryNode(t)
	s, w := leader.Server(nil)
	follower := apitest.NewMemoryNode(t)
	follower.Behind = true
	follower.Nodes.Doc.Nodes = []apitype.Node{{ID: "n1", Name: "alpha", Role: "voter"}, {ID: "n2", Name: "beta", Role: "leader"}}
	follower.Nodes.OldLeader = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		supported := compat.Table{"POST /api/submit_workflow": {{Name: "priority"}}}
		if supported.Check(w.Header(), r) != nil {
			w.WriteHeader(http.StatusConflict)
			return
		}
		s.Handler().ServeHTTP(w, r)
	})
	lagging := follower.Serve(base.Config{Logger: s.Logger})
	body := `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[],`
	indexBefore := leader.Store.Index()
	resp := apitest.DoRequest(lagging, "POST", "/api/submit_workflow", body+`"tenant":"acme"}`)
	const refusal = "node beta, which runs an older version that does not support tenant"
	if resp.Code != 409 || !strings.Contains(resp.Body.String(), refusal) || leader.Store.Index() != indexBefore {
		t.Errorf("a field that the leader lacks: %d %s", resp.Code, resp.Body)
	}
	if resp := apitest.DoRequest(lagging, "POST", "/api/submit_workflow", body+`"priority":7}`); resp.Code != 200 || leader.Store.Index() != indexBefore+1 {
		t.Errorf("a field that the leader supports: %d %s", resp.Code, resp.Body)
	}
}
