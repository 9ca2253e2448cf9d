package api_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/compat"
)

func TestBulkRoutesRefuseUnknownFields(t *testing.T) {
	t.Parallel()
	m, s, _ := fieldRefusalsFixture(t)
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
		if !rt.IsBulk() {
			continue
		}
		refuses(rt.Path, `{"dry_run":true}`, `"dry_run":"unknown"`)
		refuses(rt.Path+"?dryRun=true", `{}`, `"?dryRun":"unknown"`)
		if w := post(rt.Path, `{"newer":1}`, compat.APIVersion+"; requires=newer"); !strings.Contains(w.Body.String(), "upgrade_needed") {
			t.Errorf("%s: a newer client got %s", rt.Path, w.Body)
		}
		if slices.ContainsFunc(compat.Added[rt.Name()], func(f compat.Field) bool { return f.Ignorable }) {
			t.Errorf("%s has an ignorable field, but older nodes would refuse it", rt.Path)
		}
	}
	const cancel = `{"workspaceId":"W1","action":"cancel",`
	refuses("/api/change_runs", cancel+`"run_ids":["R1"]}`, "runIds")
	refuses("/api/change_runs", cancel+`"status":"queued"}`, `"status":"unknown"`)
	refuses("/api/change_runs", cancel+`"filter":{"runIds":["R1"]}}`, "in filter, which takes failure")
	refuses("/api/change_runs", cancel+`"filter":{"search":"`+strings.Repeat("a ", 101)+`"}}`, "at most 100 terms")
	refuses("/api/record_once", `{"keys":[{"key":"k","reslut":1}]}`, "in keys")
	if m.Store.Index() != before {
		t.Error("a refused request has changed the state")
	}
	w := post("/api/change_runs?project=default", cancel+`"requestId":"01ARZ3NDEKTSV4RRFFQ69G5FAV","other":null}`, "")
	if w.Code == http.StatusBadRequest {
		t.Errorf("common fields were refused: %s", w.Body)
	}
}
