package api

import (
	"strings"
	"testing"
	"testing/synctest"
)

// projectlessRoutes maps the routes that expose no project data to the reason.
var projectlessRoutes = map[string]string{
	"GET /healthz": "of the process", "GET /readyz": "of the node", "GET /ca.pem": "of the mesh", "GET /api/discover": "of the program", "POST /api/login": "tokens belong to the whole mesh", "POST /api/logout": "likewise",
	"GET /debug/pprof/{name...}": "of the process", "GET /api/backup": "the whole mesh, for those who keep it",
	"GET /api/audit":        "likewise, for those who look after it",
	"GET /topics/calendars": "calendars belong to the whole mesh", "POST /api/set_calendar": "likewise", "POST /api/delete_calendar": "likewise",
	"POST /api/remove_node": "nodes belong to the whole mesh", "POST /api/create_join_token": "likewise", "POST /api/rotate_secret": "likewise",
	"POST /api/resume": "the whole mesh starts again", "POST /api/rotate_epoch": "does nothing", "POST /api/rotate_logs": "does nothing",
	"POST /api/lose_node": "nodes belong to the whole mesh", "POST /api/drain_node": "likewise", "POST /api/set_lease": "of the whole mesh",
	"GET /api/worker":        "is attached to the project that it names: TestWorkerConnects",
	"POST /api/hold_blobs":   "a blob belongs to those who know the hash of its content",
	"GET /blobs/{key...}":    "likewise",
	"HEAD /blobs/{key...}":   "likewise",
	"PUT /blobs/{key...}":    "likewise",
	"POST /api/create_token": "of the whole mesh, unless a project is named: TestTokensOfProjects", "POST /api/revoke_token": "likewise", "GET /topics/tokens": "likewise",
	"POST /api/add_issuer": "likewise: TestIssuersOfProjects", "POST /api/remove_issuer": "likewise", "GET /topics/issuers": "likewise",
	"GET /api/logins": "asked before anybody has logged in", "GET /login/start": "likewise", "GET /login/done": "likewise",
	"POST /hooks/{webhook}": "its address says of which project it is",
	"POST /api/open_link":   "tokens belong to the whole mesh",
	"POST /api/set_history": "the mesh's own settings have no project; with a workspace: TestHistoryOfOtherProjects",
}

// TestRoutesKeepProjectsApart requests one project's objects from every route, both from another
// project and from the same one.
func TestRoutesKeepProjectsApart(t *testing.T) {
	t.Parallel()
	for _, route := range routes {
		name := route.method + " " + route.path
		if projectlessRoutes[name] != "" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { // some routes block
				m, s, all := newPopulatedNode(t, "shop")
				q := (&requestBuilder{route: route, value: all.value, also: []string{"workspaceId", "baseId"}}).build()
				before := m.store.Index()
				entries, points := len(m.logs.list), len(m.metrics.list)
				foreign := ask(s, q.method, q.path, q.body, "X-Project", "acme")
				if foreign.Code >= 500 || foreign.Code < 400 && (strings.Contains(foreign.Body.String(), "shop") || strings.Contains(foreign.Body.String(), all["workspaceId"].(string))) {
					t.Errorf("another project sees %d %s", foreign.Code, foreign.Body)
				}
				if m.store.Index() != before || len(m.logs.list) != entries || len(m.metrics.list) != points {
					t.Error("another project has changed something")
				}
				if own := ask(s, q.method, q.path, q.body); own.Code >= 300 {
					t.Errorf("its own project is answered with %d %s", own.Code, own.Body)
				}
			})
		})
	}
}

func TestHistoryOfOtherProjects(t *testing.T) {
	t.Parallel()
	_, s, w, _ := nodeWithInputs(t)
	checkRefusal(t, ask(s, "POST", "/api/set_history", `{"workspaceId":"`+w+`","keepRuns":1}`, "X-Project", "acme"), 404, "not_found", nil)
}
