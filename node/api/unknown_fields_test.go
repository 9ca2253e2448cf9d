package api_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/compat"
)

func TestChangesRefuseUnknownFieldsAndEmptyFilters(t *testing.T) {
	t.Parallel()
	m, s, fixtures := fieldRefusalsFixture(t)
	before := m.Store.Index()
	post := func(path, body, version string) *httptest.ResponseRecorder {
		r, w := httptest.NewRequest("POST", "http://localhost"+path, strings.NewReader(body)), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("X-API-Version", version)
		s.Handler().ServeHTTP(w, r)
		return w
	}
	refuses := func(path, body, want string) {
		t.Helper()
		if w := post(path, body, ""); w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s %.80s: %d %s, want %s", path, body, w.Code, w.Body, want)
		}
	}
	for _, rt := range api.Routes {
		if rt.Method != http.MethodPost || rt.Required == base.PermSuper || strings.HasPrefix(rt.Path, "/hooks/") {
			continue
		}
		refuses(rt.Path, `{"dry_run":true}`, `"dry_run":"unknown"`)
		refuses(rt.Path+"?dryRun=true", `{}`, `"?dryRun":"unknown"`)
		if w := post(rt.Path, `{"newer":1}`, compat.APIVersion+"; requires=newer"); !strings.Contains(w.Body.String(), "upgrade_needed") {
			t.Errorf("%s: a newer client got %s", rt.Path, w.Body)
		}
	}
	const cancel = `{"workspaceId":"W1","action":"cancel",`
	const submit = `{"workspace":"default","module":"m","target":"flow","arguments":[],`
	for _, c := range [][3]string{
		{"change_runs", cancel + `"run_ids":["R1"]}`, "runIds"},
		{"change_runs", cancel + `"status":"queued"}`, `"status":"unknown"`},
		{"change_runs", cancel + `"filter":{"runIds":["R1"]}}`, "the fields are failure"},
		{"change_runs", cancel + `"filter":{"search":"` + strings.Repeat("a ", 101) + `"}}`, "at most 100 terms"},
		{"change_runs", cancel + `"runIds":null}`, "runIds is empty"},
		{"change_runs", cancel + `"filter":null}`, "filter is empty"},
		{"change_runs", cancel + `"filter":{"workflow":""}}`, "filter.workflow is empty"},
		{"change_runs", cancel + `"filter":{"search":" "}}`, "filter.search is empty"},
		{"change_runs", cancel + `"filter":{"until":null}}`, "filter.until is empty"},
		{"record_once", `{"keys":[{"key":"a"},{"key":"k","reslut":1}]}`, "keys.1"},
		{"forget_once_keys", `{"workspaceId":"W1","before":1,"prefix":""}`, "prefix is empty"},
		{"set_history", `{"workspaceId":null,"keepRuns":1}`, "workspaceId is empty"},
		{"create_token", `{"workspace":"staging"}`, "did you mean workspaces?"},
		{"create_token", `{"expires_at":1}`, "did you mean expiresAt?"},
		{"create_token", `{"workspaces":null}`, "workspaces is empty"},
		{"send_event", `{"workspace":"default","key":"k","data":1}`, `"data":"unknown"`},
		{"submit_workflow", submit + `"idempotency_key":"k"}`, "did you mean idempotencyKey?"},
		{"submit_workflow", submit + `"retries":{"limt":1}}`, "did you mean limit?"},
		{"register_manifests", `{"manifests":{"m":{"f":{"parameters":[],"waitFor":[],"delay":0,"x":1}}}}`, "manifests.m.f"},
	} {
		refuses("/api/"+c[0], c[1], c[2])
	}
	if m.Store.Index() != before {
		t.Error("a refused request has changed the state")
	}
	w := post("/api/change_runs?project=default", cancel+`"requestId":"01ARZ3NDEKTSV4RRFFQ69G5FAV","other":null}`, "")
	if w.Code == http.StatusBadRequest {
		t.Errorf("common fields were refused: %s", w.Body)
	}
	workspace := fixtures["workspaceId"].(string)
	w = post("/api/submit_workflows", `{"workspaceId":"`+workspace+`","submissions":[`+submit+`"dealy":1}]}`, "")
	if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), "did you mean delay?") {
		t.Errorf("an unknown field must refuse only its submission: %d %s", w.Code, w.Body)
	}
}
