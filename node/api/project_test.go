package api_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
)

// projectlessRoutes lists the routes that expose no project data, with the reason for each.
var projectlessRoutes = map[string]string{
	"GET /healthz": "process-level", "GET /readyz": "node-level", "GET /ca.pem": "mesh-wide", "GET /api/discover": "describes the build", "POST /api/login": "tokens belong to the whole mesh", "POST /api/logout": "likewise",
	"GET /debug/pprof/{name...}": "process-level", "GET /api/backup": "mesh-wide, administrators only",
	"GET /api/audit":        "mesh-wide, administrators only",
	"GET /topics/calendars": "calendars belong to the whole mesh", "POST /api/set_calendar": "likewise", "POST /api/delete_calendar": "likewise",
	"POST /api/remove_node": "nodes belong to the whole mesh", "POST /api/create_join_token": "likewise", "POST /api/rotate_secret": "likewise",
	"POST /api/resume": "resumes the whole mesh", "POST /api/rotate_epoch": "does nothing", "POST /api/rotate_logs": "does nothing",
	"POST /api/lose_node": "nodes belong to the whole mesh", "POST /api/drain_node": "likewise", "POST /api/set_lease": "applies to the whole mesh",
	"POST /api/parse_value":   "reads no state",
	"GET /api/value_formats":  "applies to the whole mesh",
	"GET /api/worker":         "a worker attaches to the project that it specifies: TestWorkerConnects",
	"POST /api/hold_blobs":    "a blob is accessible to anyone who knows the hash of its content",
	"POST /api/release_blobs": "only the uploader knows the name of a claim",
	"GET /blobs/{key...}":     "likewise",
	"HEAD /blobs/{key...}":    "likewise",
	"PUT /blobs/{key...}":     "likewise",
	"POST /api/create_token":  "applies to the whole mesh, unless a project is named: TestProjectScopedTokens", "POST /api/revoke_token": "likewise", "GET /topics/tokens": "likewise",
	"POST /api/add_issuer": "likewise: TestProjectScopedIssuers", "POST /api/remove_issuer": "likewise", "GET /topics/issuers": "likewise",
	"GET /api/logins": "requested before login", "GET /login/start": "likewise", "GET /login/done": "likewise",
	"POST /hooks/{webhook}":     "its URL identifies the project",
	"POST /api/open_link":       "tokens belong to the whole mesh",
	"POST /api/release_uploads": "it applies to the whole mesh",
	"POST /api/preview_history": "like set_history",
	"POST /api/set_history":     "the mesh's own settings have no project; for workspace settings, see TestHistoryOfOtherProjects",
}

// TestRoutesIsolateProjects requests one project's objects from every route, both from another
// project and from the same one.
func TestRoutesIsolateProjects(t *testing.T) {
	t.Parallel()
	for _, route := range api.Routes {
		name := route.Method + " " + route.Path
		if projectlessRoutes[name] != "" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { // some routes block
				m, s, fixtures := apitest.NewPopulatedNode(t, "shop")
				q := (&apitest.RequestBuilder{Route: route, Value: fixtures.Value, ExtraFields: []string{"workspaceId", "baseId"}}).Build()
				indexBefore := m.Store.Index()
				entries, points := len(m.Logs.List), len(m.Metrics.List)
				foreign := apitest.DoRequest(s, q.Method, q.Path, q.Body, "X-Project", "acme")
				if foreign.Code >= 500 || foreign.Code < 400 && (strings.Contains(foreign.Body.String(), "shop") || strings.Contains(foreign.Body.String(), fixtures["workspaceId"].(string))) {
					t.Errorf("another project sees %d %s", foreign.Code, foreign.Body)
				}
				if m.Store.Index() != indexBefore || len(m.Logs.List) != entries || len(m.Metrics.List) != points {
					t.Error("another project changed the state")
				}
				if own := apitest.DoRequest(s, q.Method, q.Path, q.Body); own.Code >= 300 && notAccepted[name] == "" {
					t.Errorf("its own project got %d %s", own.Code, own.Body)
				}
			})
		})
	}
}

func TestHistoryOfOtherProjects(t *testing.T) {
	t.Parallel()
	_, s, w, _ := apitest.NodeWithInputs(t)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/set_history", `{"workspaceId":"`+w+`","keepRuns":1}`, "X-Project", "acme"), 404, "not_found", nil)
}
