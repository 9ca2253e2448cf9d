package api

import (
	"net/http"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestRequiredFieldsAreChecked(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	body := `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[],"priority":7}`
	submit := func(version string) (status int, reply string, changed bool) {
		indexBefore := m.store.Index()
		resp := doRequest(s, "POST", "/api/submit_workflow", body, "X-API-Version", version)
		if resp.Header().Get("Coflux-Checks-Fields") == "" {
			t.Errorf("%s: the reply has no Coflux-Checks-Fields header", version)
		}
		return resp.Code, resp.Body.String(), m.store.Index() != indexBefore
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
func TestForwardingToOlderNode(t *testing.T) {
	t.Parallel()
	leader := newMemoryNode(t)
	s, w := leader.server(nil)
	follower := newMemoryNode(t)
	follower.behind = true
	follower.nodes.doc.Nodes = []apitype.Node{{ID: "n1", Name: "alpha", Role: "voter"}, {ID: "n2", Name: "beta", Role: "leader"}}
	follower.nodes.oldLeader = http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) { // behaves like commit 4ed3e10
		switch version := r.Header.Get("X-API-Version"); {
		case version != "" && version != APIVersion:
			rw.WriteHeader(http.StatusConflict)
		case r.URL.Path == "/api/repair_step":
			rw.WriteHeader(http.StatusNotFound)
		case r.Method == http.MethodGet:
			rw.WriteHeader(http.StatusMethodNotAllowed)
		default:
			s.Handler().ServeHTTP(rw, r)
		}
	})
	lagging := follower.serve(Config{Logger: s.Logger})
	body := `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[],`
	indexBefore := leader.store.Index()
	resp := doRequest(lagging, "POST", "/api/submit_workflow", body+`"labels":{"a":"b"}}`)
	if resp.Code != 409 || !strings.Contains(resp.Body.String(), "node beta, which runs an older version that does not support labels") || leader.store.Index() != indexBefore {
		t.Errorf("a field that the leader lacks: %d %s", resp.Code, resp.Body)
	}
	if resp := doRequest(lagging, "POST", "/api/submit_workflow", body+`"priority":7}`); resp.Code != 200 || leader.store.Index() != indexBefore+1 {
		t.Errorf("a field that the leader supports: %d %s", resp.Code, resp.Body)
	}
}
