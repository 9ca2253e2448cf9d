package configuration

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

func fetchState[T any](t *testing.T, s *api.Server, workspace, path string) (doc T) {
	t.Helper()
	w := apitest.DoRequest(s, "GET", "/topics/workspaces/"+workspace+path, "")
	if err := json.Unmarshal(w.Body.Bytes(), &doc); err != nil || w.Code != http.StatusOK {
		t.Fatalf("%s: %d %s", path, w.Code, w.Body)
	}
	return doc
}

func TestStateDocuments(t *testing.T) {
	t.Parallel()
	s, w := apitest.NewMemoryNode(t).Server(nil)
	derived := apitest.MustCreateWorkspace(t, s, `{"name":"derived","baseId":"`+w+`"}`)
	apitest.MustChange(t, s, "set_state", `{"workspaceId":"`+w+`","name":"größe:1","value":{"page":12345678901234567890}}`)
	apitest.MustChange(t, s, "set_state", `{"workspaceId":"`+derived+`","name":"größe:1","value":null}`)
	if own := fetchState[apitype.State](t, s, derived, "/state/größe:1").Current; own.WorkspaceID != derived || own.Preview != "null" {
		t.Errorf("the derived workspace has %+v, want its own value, null", own)
	}
	apitest.MustChange(t, s, "delete_state", `{"workspaceId":"`+derived+`","name":"größe:1"}`)
	doc := fetchState[apitype.State](t, s, derived, "/state/größe:1")
	if doc.Current.WorkspaceID != w || !strings.Contains(string(doc.Current.Content.Value), `["page",12345678901234567890]`) {
		t.Errorf("the derived workspace has %+v, want the value of its base", doc.Current)
	}
	if len(doc.History) != 2 || !doc.History[0].Deleted || doc.History[1].Version != 1 {
		t.Errorf("unexpected history: %+v", doc.History)
	}
	list := fetchState[map[string]apitype.State](t, s, derived, "/state")
	if len(list) != 1 || list["größe:1"].Current.Content != nil {
		t.Errorf("list = %+v, want one entry without content", list)
	}
	if unused := fetchState[apitype.State](t, s, w, "/state/unused"); unused.Current != nil {
		t.Errorf("value of an unused name = %+v, want nil", unused.Current)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/set_state", `{"workspaceId":"`+w+`","name":"a b","value":1}`), 400, "bad_request", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/delete_state", `{"workspaceId":"`+derived+`","name":"größe:1"}`), 404, "not_found", nil)
}

func TestRestoreState(t *testing.T) {
	t.Parallel()
	s, w := apitest.NewMemoryNode(t).Server(nil)
	target := `{"workspaceId":"` + w + `","name":"cursor"`
	apitest.MustChange(t, s, "set_state", target+`,"value":{"page":12345678901234567890}}`)
	apitest.MustChange(t, s, "delete_state", target+`}`)
	apitest.MustChange(t, s, "set_state", target+`,"version":1}`)
	doc := fetchState[apitype.State](t, s, w, "/state/cursor")
	if doc.Current.Version != 3 || string(doc.Current.Content.Value) != string(doc.History[2].Content.Value) {
		t.Errorf("current = %+v, want version 3 with the value of version 1", doc.Current)
	}
	for _, version := range []string{"2", "4", "-1"} { // a deletion, and unknown versions
		apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/set_state", target+`,"version":`+version+`}`), 404, "not_found", nil)
	}
	if reply := apitest.DoRequest(s, "POST", "/api/set_state", target+`,"version":1,"value":7}`); reply.Code != 400 {
		t.Errorf("a version together with a value: status %d, want 400", reply.Code)
	}
}

// Only a role that may run code can store a pickle. Changes are attributed and audited.
func TestStateRolesAndAudit(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	noAuthServer, w := m.Server(nil)
	log := apitest.OpenAudit(t)
	s := m.Serve(base.Config{Logger: noAuthServer.Logger, NeedsToken: true, Audit: log})
	const pickle = `"pythonValue":"{\"data\":1,\"exact\":\"gARLAS4=\"}"`
	for _, tt := range []struct {
		role, value string
		want        int
	}{
		{core.RoleSubmit, `"value":1`, http.StatusForbidden},
		{core.RoleOperate, pickle, http.StatusForbidden},
		{core.RoleAdmin, pickle, http.StatusNoContent},
		{core.RoleOperate, `"value":1`, http.StatusNoContent},
	} {
		token, _ := m.Token(tt.role, 0, "*")
		if resp := apitest.DoRequest(s, "POST", "/api/set_state", `{"workspaceId":"`+w+`","name":"count",`+tt.value+`}`, "Authorization", "Bearer "+token); resp.Code != tt.want {
			t.Errorf("role %s, body %s: got %d %s, want %d", tt.role, tt.value, resp.Code, resp.Body, tt.want)
		}
	}
	if history := fetchState[apitype.State](t, noAuthServer, w, "/state/count").History; len(history) != 2 || history[0].SetBy == nil {
		t.Errorf("history = %+v, want two changes with their authors", history)
	}
	if lines := apitest.AuditLines(t, log); !slices.ContainsFunc(lines, func(line string) bool { return strings.HasSuffix(line, "operate POST /api/set_state allowed count") }) {
		t.Errorf("the audit log is missing the set_state entry: %q", lines)
	}
}
