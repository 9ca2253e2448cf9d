package api_test

import (
	"bufio"
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/hashicorp/go-hclog"
)

// FuzzUnauthenticatedRequests sends complete requests without a valid token. They must not change
// the state, and no handler may panic.
func FuzzUnauthenticatedRequests(f *testing.F) {
	m := apitest.NewMemoryNode(f)
	m.Must(&workspaces.CreateWorkspace{Project: "default", Name: "default", Ensure: true})
	s := m.Serve(base.Config{Logger: hclog.NewNullLogger(), NeedsToken: true})
	publicPaths := []string{"/healthz", "/readyz", "/ca.pem", "/api/logins", "/api/logout"}
	f.Add("POST /api/login HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 13\r\n\r\n{\"token\":\"a\"}")
	f.Add("GET /login/done?code=a&state=b HTTP/1.1\r\nHost: localhost\r\nCookie: __Host-coflux-signin=I1.secret\r\n\r\n")
	f.Add("GET /login/start?issuer=I1 HTTP/1.1\r\nHost: localhost\r\n\r\n")
	f.Add("GET /topics/workspaces?project=%00 HTTP/1.1\r\nHost: a.localhost\r\nAuthorization: Bearer a.b.c\r\nX-Project: a\r\n\r\n")
	f.Add("OPTIONS /blobs/..%2f HTTP/1.1\r\nHost: [::1]:7\r\nOrigin: null\r\nSec-Fetch-Site: cross-site\r\n\r\n")
	f.Fuzz(func(t *testing.T, rawRequest string) {
		r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(rawRequest)))
		if err != nil {
			return
		}
		indexBefore, w := m.Store.Index(), httptest.NewRecorder()
		s.Handler().ServeHTTP(w, r)
		if m.Store.Index() != indexBefore || w.Code == 500 || w.Code < 300 && r.Method != http.MethodOptions && !slices.Contains(publicPaths, r.URL.Path) {
			t.Errorf("%q: %d %s", rawRequest, w.Code, w.Body)
		}
	})
}

// FuzzBodies sends arbitrary bodies to the mutating routes as a client with full permissions. No
// handler may panic or fail. The route that adds an issuer is skipped, because it would contact the
// issuer over the network.
func FuzzBodies(f *testing.F) {
	var posts []api.Route
	for _, rt := range api.Routes {
		if rt.Method == http.MethodPost && rt.Path != "/api/add_issuer" {
			posts = append(posts, rt)
		}
	}
	_, _, fixtures := apitest.NewPopulatedNode(f, "shop")
	for i, rt := range posts {
		f.Add(uint(i), (&apitest.RequestBuilder{Route: rt, Value: fixtures.Value}).Build().Body)
		f.Add(uint(i), (&apitest.RequestBuilder{Route: rt, Value: fixtures.Value, ExtraFields: optionalFields(rt)}).Build().Body)
	}
	f.Fuzz(func(t *testing.T, routeIndex uint, body string) {
		_, s, _ := apitest.NewPopulatedNode(t, "shop")
		rt := posts[routeIndex%uint(len(posts))]
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond) // some routes block waiting for runs
		defer cancel()
		r, w := httptest.NewRequestWithContext(ctx, rt.Method, "http://localhost"+rt.Path, strings.NewReader(body)), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/json")
		s.Handler().ServeHTTP(w, r)
		if w.Code == http.StatusInternalServerError {
			t.Errorf("%s %s: %d %s", rt.Path, body, w.Code, w.Body)
		}
	})
}

// optionalFields returns the optional fields of a route's body.
func optionalFields(rt api.Route) (names []string) {
	for _, f := range apitest.FieldsOf(rt.Body) {
		if !f.Required {
			names = append(names, f.Name)
		}
	}
	return names
}
