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
		before := m.store.Index()
		rep := ask(s, "POST", "/api/submit_workflow", body, "X-API-Version", version)
		if rep.Header().Get("Coflux-Checks-Fields") == "" {
			t.Errorf("%s: the reply has no Coflux-Checks-Fields header", version)
		}
		return rep.Code, rep.Body.String(), m.store.Index() != before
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

// A client that requires nothing, such as the web UI, is protected when its request is forwarded.
func TestForwardingToOlderNode(t *testing.T) {
	t.Parallel()
	leader := newMemoryNode(t)
	s, w := leader.server(nil)
	follower := newMemoryNode(t)
	follower.behind = true
	follower.nodes.doc.Nodes = []apitype.Node{{ID: "n1", Name: "alpha", Role: "voter"}, {ID: "n2", Name: "beta", Role: "leader"}}
	follower.nodes.older = http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) { // as 4ed3e10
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
	before := leader.store.Index()
	rep := ask(lagging, "POST", "/api/submit_workflow", body+`"labels":{"a":"b"}}`)
	if rep.Code != 409 || !strings.Contains(rep.Body.String(), "node beta, which runs an older version that does not support labels") || leader.store.Index() != before {
		t.Errorf("a field that the leader lacks: %d %s", rep.Code, rep.Body)
	}
	if rep := ask(lagging, "POST", "/api/submit_workflow", body+`"priority":7}`); rep.Code != 200 || leader.store.Index() != before+1 {
		t.Errorf("a field that the leader supports: %d %s", rep.Code, rep.Body)
	}
}
