package api

import (
	"bufio"
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// FuzzUnauthenticatedRequests sends complete requests without a valid token. They must not change
// the state, and no handler may panic.
func FuzzUnauthenticatedRequests(f *testing.F) {
	m := newMemoryNode(f)
	m.must(&workspaces.CreateWorkspace{Project: "default", Name: "default", Ensure: true})
	s := m.serve(Config{Logger: hclog.NewNullLogger(), NeedsToken: true})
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
		indexBefore, w := m.store.Index(), httptest.NewRecorder()
		s.Handler().ServeHTTP(w, r)
		if m.store.Index() != indexBefore || w.Code == 500 || w.Code < 300 && r.Method != http.MethodOptions && !slices.Contains(publicPaths, r.URL.Path) {
			t.Errorf("%q: %d %s", rawRequest, w.Code, w.Body)
		}
	})
}

// FuzzBodies sends arbitrary bodies to the mutating routes as a client with full permissions. No
// handler may panic or fail. The route that adds an issuer is skipped, because it would contact the
// issuer over the network.
func FuzzBodies(f *testing.F) {
	var posts []route
	for _, rt := range routes {
		if rt.method == http.MethodPost && rt.path != "/api/add_issuer" {
			posts = append(posts, rt)
		}
	}
	_, _, fixtures := newPopulatedNode(f, "shop")
	for i, rt := range posts {
		f.Add(uint(i), (&requestBuilder{route: rt, value: fixtures.value}).build().body)
		f.Add(uint(i), (&requestBuilder{route: rt, value: fixtures.value, extraFields: optionalFields(rt)}).build().body)
	}
	f.Fuzz(func(t *testing.T, routeIndex uint, body string) {
		_, s, _ := newPopulatedNode(t, "shop")
		rt := posts[routeIndex%uint(len(posts))]
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond) // some routes block waiting for runs
		defer cancel()
		r, w := httptest.NewRequestWithContext(ctx, rt.method, "http://localhost"+rt.path, strings.NewReader(body)), httptest.NewRecorder()
		r.Header.Set("Content-Type", "application/json")
		s.Handler().ServeHTTP(w, r)
		if w.Code == http.StatusInternalServerError {
			t.Errorf("%s %s: %d %s", rt.path, body, w.Code, w.Body)
		}
	})
}

// optionalFields returns the optional fields of a route's body.
func optionalFields(rt route) (names []string) {
	for _, f := range fieldsOf(rt.body) {
		if !f.required {
			names = append(names, f.name)
		}
	}
	return names
}
