package api_test

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// unscopedRoutes lists the routes that are not scoped to a workspace, excluding the mesh-wide ones.
// A token for any workspace may use them, but sees no data from other workspaces.
var unscopedRoutes = []string{
	"GET /api/discover", "GET /api/value_formats", "GET /api/nodes", "GET /api/diagnostics", "GET /api/once_gaps", "GET /api/health", "GET /topics/workspaces", "GET /api/history", "GET /api/disk_usage", "POST /api/create_token", "GET /topics/tokens",
	"GET /blobs/{key...}", "HEAD /blobs/{key...}", "PUT /blobs/{key...}", "POST /api/hold_blobs", // knowing a blob's hash grants access to it
	"POST /api/release_blobs",                                                                                // only the uploader knows the name of a claim
	"GET /api/desk", "GET /api/desk/run", "GET /api/desk/file", "POST /api/desk/stop", "POST /api/desk/mail", // limited to the caller's own runs
	"GET /api/worker",       // checks the workspace in the first frame: TestRelayRefuses, TestRequestsRequireWorkspaceAccess
	"POST /api/parse_value", // reads no state
	"GET /topics/calendars", // schedules in any workspace may reference calendars
}

// caller is a row of the access matrix: the Authorization header to send and, if the token is
// valid, its role.
type caller struct {
	name, header, role string
	otherWorkspace     bool
}

func callers(m *apitest.MemoryNode) (all []caller) {
	other := trust.NewToken(trust.APIPrefix, trust.Fingerprint{}).Text()
	revoked, id := m.Token(core.RoleAdmin, 0, "*")
	m.Must(&auth.RevokeToken{Token: id})
	expired, _ := m.Token(core.RoleAdmin, m.Now()+3, "*") // expires while the remaining tokens are created
	all = []caller{{name: "no token"}, {name: "empty", header: "Bearer "}, {name: "malformed", header: "Bearer cflx_x"}, {name: "another scheme", header: "Basic " + other},
		{name: "another mesh", header: "Bearer " + other}, {name: "revoked", header: "Bearer " + revoked}, {name: "expired", header: "Bearer " + expired},
		{name: "join token", header: "Bearer " + trust.NewToken(trust.JoinPrefix, trust.Fingerprint{}).Text()}}
	var inWorkspace []caller // these go last, because their requests change the state
	for _, role := range []string{core.RoleRead, core.RoleSubmit, core.RoleWorker, core.RoleOperate, core.RoleAdmin} {
		token, _ := m.Token(role, 0, "*")
		other, _ := m.Token(role, 0, "elsewhere", "default/*", "defaul")
		inWorkspace = append(inWorkspace, caller{role, "Bearer " + token, role, false})
		all = append(all, caller{role + " elsewhere", "Bearer " + other, role, true})
	}
	return append(all, inWorkspace...)
}

// want returns the status that the route table implies for the caller: 401, 403, or 0 if allowed.
func (c caller) want(rt api.Route) int {
	name := rt.Method + " " + rt.Path
	unscoped := slices.Contains(unscopedRoutes, name)
	switch {
	case rt.Required == base.PermOpen:
		return 0
	case rt.Required == base.PermSuper:
		return 403
	case c.role == "":
		return 401
	case name == "POST /api/archive_workspace" && !core.Principal{Role: c.role}.Allows(core.RoleOperate): // it is no preview
		return 403
	case !core.Principal{Role: c.role}.Allows(rt.Required.Role), c.otherWorkspace && (rt.Required.MeshWide || !unscoped):
		return 403
	}
	return 0
}

// TestAccess calls every route as every kind of caller, on the leader and on a node that forwards
// the request.
func TestAccess(t *testing.T) {
	t.Parallel()
	for _, rt := range api.Routes {
		name := rt.Method + " " + rt.Path
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { // some routes block
				m, noAuth, fixtures := apitest.NewPopulatedNode(t, "shop")
				leader, lagging := apitest.TwoNodes(m, noAuth)
				q := (&apitest.RequestBuilder{Route: rt, Value: fixtures.Value}).Build()
				for _, c := range callers(m) {
					for nodeName, s := range map[string]*api.Server{"the leader": leader, "a lagging node": lagging} {
						indexBefore := m.Store.Index()
						var header []string
						if c.header != "" {
							header = []string{"Authorization", c.header}
						}
						resp := apitest.DoRequest(s, q.Method, q.Path, q.Body, header...)
						want := c.want(rt)
						if got := resp.Code; want != 0 && got != want || want == 0 && (got == 401 || got == 403) {
							t.Errorf("%s at %s: %d %s, want %d", c.name, nodeName, got, resp.Body, want)
						}
						if want != 0 && m.Store.Index() != indexBefore {
							t.Errorf("%s at %s was refused but changed the state", c.name, nodeName)
						}
						if want != 0 && rt.Method != http.MethodHead && !strings.Contains(resp.Body.String(), `"message":"`) {
							t.Errorf("%s at %s: the response has no message: %s", c.name, nodeName, resp.Body)
						}
					}
				}
			})
		})
	}
}

// TestOtherWorkspacesStayHidden uses a token for one workspace to request objects of another
// workspace, or of both, from each route. A response must not contain data that only the other
// workspace has, unless the request named it.
func TestOtherWorkspacesStayHidden(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	var seen atomic.Int32
	t.Run("routes", func(t *testing.T) {
		for _, rt := range api.Routes {
			t.Run(rt.Method+" "+rt.Path, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { // streams stay open until the client disconnects
					m, noAuth, foreign := apitest.NewPopulatedNode(t, "shop")
					own := m.Populate("staging", "mine")
					token, _ := m.Token(core.RoleAdmin, 0, "staging")
					leader, lagging := apitest.TwoNodes(m, noAuth)
					if strings.Contains(apitest.CaptureResponse(noAuth, (&apitest.RequestBuilder{Route: rt, Value: foreign.Value}).Build(), "", false), "shop") {
						seen.Add(1)
					}
					for _, q := range mixedRequests(rt, own, foreign) {
						for nodeName, s := range map[string]*api.Server{"the leader": leader, "a lagging node": lagging} {
							for _, live := range []bool{false, true} {
								if live && rt.Events == nil {
									continue
								}
								response := apitest.CaptureResponse(s, q, token, live)
								for _, fixture := range foreign {
									if text, _ := fixture.(string); strings.Contains(text, "shop") && (strings.Contains(q.Path, url.PathEscape(text)) || strings.Contains(q.Path, url.QueryEscape(text)) || strings.Contains(q.Body, text)) {
										response = strings.ReplaceAll(response, text, "")
									}
								}
								if strings.Contains(response, "shop") {
									t.Errorf("%s %s, requested with a token for another workspace, leaks at %s: %s", q.Path, q.Body, nodeName, response)
								}
							}
						}
					}
				})
			})
		}
	})
	if n := seen.Load(); n < 25 {
		t.Errorf("only %d routes show the marker to authorized callers", n)
	}
}

// On loopback a client needs no token, but an invalid token is refused and a valid one restricts
// its holder.
func TestAccessWhenNoTokenIsRequired(t *testing.T) {
	t.Parallel()
	m, s, w, _ := apitest.NodeWithInputs(t)
	for _, c := range callers(m) {
		want := 200
		if c.header != "" && c.role == "" {
			want = 401
		} else if c.otherWorkspace {
			want = 403
		}
		var header []string
		if c.header != "" {
			header = []string{"Authorization", c.header}
		}
		if resp := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/queue", "", header...); resp.Code != want {
			t.Errorf("%s: %d %s", c.name, resp.Code, resp.Body)
		}
	}
}

// A token is created, used, listed and revoked. Listings omit the tokens that the caller may not
// see.
func TestTokensOverHTTP(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	plain, w := m.Server(nil)
	s := m.Serve(base.Config{Logger: plain.Logger, NeedsToken: true, MeshFingerprints: func() []trust.Fingerprint { return []trust.Fingerprint{{7}} }})
	root, rootID := m.Token(core.RoleAdmin, 0, "*")
	authHeader := func(token string) []string { return []string{"Authorization", "Bearer " + token} }
	created := apitest.DecodeReply[struct{ Token, TokenID, ExternalID string }](t, apitest.DoRequest(s, "POST", "/api/create_token", `{"name":"ci","workspaces":["default"],"expiresAt":4000000000}`, authHeader(root)...))
	parsed, err := trust.ParseToken(trust.APIPrefix, created.Token)
	if err != nil || parsed.Mesh != (trust.Fingerprint{7}) || created.TokenID != created.ExternalID {
		t.Fatalf("%+v %v", created, err)
	}
	if resp := apitest.DoRequest(s, "POST", "/api/submit_workflow", `{"workspaceId":"`+w+`","module":"m","target":"t","arguments":[]}`, authHeader(created.Token)...); resp.Code != 200 {
		t.Errorf("the new token is refused: %s", resp.Body)
	}
	for run := range m.Store.View().RunsByWorkspace(w, 0, "") {
		if run.CreatedBy != created.TokenID {
			t.Errorf("the run was created by %q", run.CreatedBy)
		}
	}
	pickledBody := `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[["value","{\"data\":1,\"exact\":\"gASILg==\"}"]]}`
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/submit_workflow", pickledBody, authHeader(created.Token)...), 403, "forbidden", nil)
	fragment := `\"references\":[{\"type\":\"fragment\",\"format\":\"json\",\"blobKey\":\"` + strings.Repeat("ab", 32) + `\",\"metadata\":{\"model\":\"script.X\"}}]`
	fragmentBody := strings.Replace(pickledBody, `\"exact\":\"gASILg==\"`, fragment, 1)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/submit_workflow", fragmentBody, authHeader(created.Token)...), 403, "forbidden", nil)
	if resp := apitest.DoRequest(s, "POST", "/api/submit_workflow", pickledBody, authHeader(root)...); resp.Code != 200 {
		t.Errorf("an administrator cannot send an object: %s", resp.Body)
	}
	result := `{"workspaceId":"` + w + `","stepId":"R:1","resultValue":"{\"data\":1,\"exact\":\"gASILg==\"}"}`
	if resp := apitest.DoRequest(s, "POST", "/api/repair_step", result, authHeader(created.Token)...); resp.Code != 403 || !strings.Contains(resp.Body.String(), "Python object") {
		t.Errorf("an object as the result of a repair: %s", resp.Body)
	}
	list := apitest.DecodeReply[map[string]apitype.Token](t, apitest.DoRequest(s, "GET", "/topics/tokens", "", authHeader(root)...))
	ci := list[created.TokenID]
	if len(list) != 2 || *ci.Name != "ci" || ci.Role != "submit" || !slices.Equal(ci.Workspaces, []string{"default"}) || *ci.ExpiresAt != 4000000000 || ci.CreatedBy.ExternalID != rootID {
		t.Errorf("%+v", list)
	}
	team, _ := m.Token(core.RoleAdmin, 0, "default")
	if list := apitest.DecodeReply[map[string]apitype.Token](t, apitest.DoRequest(s, "GET", "/topics/tokens", "", authHeader(team)...)); len(list) != 2 || list[rootID].ID != "" {
		t.Errorf("an administrator of one workspace sees %+v", list)
	}
	if strings.Contains(fmt.Sprint(apitest.DoRequest(s, "GET", "/topics/tokens", "", authHeader(root)...).Body), parsed.Hash()) {
		t.Error("the list shows hashes")
	}
	if resp := apitest.DoRequest(s, "POST", "/api/revoke_token", `{"externalId":"`+created.TokenID+`"}`, authHeader(root)...); resp.Code != 204 {
		t.Errorf("%d %s", resp.Code, resp.Body)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/api/discover", "", authHeader(created.Token)...), 401, "unauthorized", nil)
}

// Steps of a run may have been rerun in a workspace that the token does not cover.
func TestLogsOfOtherWorkspaces(t *testing.T) {
	t.Parallel()
	m, s, w, run := apitest.NodeWithInputs(t)
	other := m.Must(&workspaces.CreateWorkspace{Project: "default", Name: "other", Base: w}).WorkspaceID
	token, _ := m.Token(core.RoleRead, 0, "default")
	if resp := apitest.DoRequest(s, "GET", "/logs?run="+run, "", "Authorization", "Bearer "+token); resp.Code != 200 || !slices.Equal(m.Logs.LastQuery.Workspaces, []string{w}) {
		t.Errorf("%d %s, queried workspaces %v", resp.Code, resp.Body, m.Logs.LastQuery.Workspaces)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/logs?run="+run+"&workspaces="+other, "", "Authorization", "Bearer "+token), 403, "forbidden", nil)
	if resp := apitest.DoRequest(s, "GET", "/logs?run="+run, ""); resp.Code != 200 || len(m.Logs.LastQuery.Workspaces) > 0 {
		t.Errorf("%d %s, the query was restricted to workspaces %v", resp.Code, resp.Body, m.Logs.LastQuery.Workspaces)
	}
}

// A signed token needs no state and expires automatically.
func TestSignedToken(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	noAuth, _ := m.Server(nil)
	s := m.Serve(base.Config{Logger: noAuth.Logger, NeedsToken: true, IsSignedToken: func(t trust.Token) bool { return t.SignedBy([]byte("key"), time.Now()) }})
	for ttl, want := range map[time.Duration]int{time.Hour: 200, -time.Hour: 401} {
		token := trust.NewSignedToken([]byte("key"), trust.Fingerprint{}, time.Now().Add(ttl)).Text()
		if resp := apitest.DoRequest(s, "GET", "/topics/tokens", "", "Authorization", "Bearer "+token); resp.Code != want {
			t.Errorf("expiring in %s: %d %s", ttl, resp.Code, resp.Body)
		}
	}
}

// A logged-in browser needs no header, even if its request is forwarded. The web UI cannot read the
// token.
func TestLogin(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	noAuth, _ := m.Server(nil)
	s := m.Serve(base.Config{Logger: noAuth.Logger, NeedsToken: true})
	follower := apitest.NewMemoryNode(t)
	follower.Behind, follower.Nodes.Leader = true, s
	lagging := follower.Serve(base.Config{Logger: noAuth.Logger, NeedsToken: true})
	token, id := m.Token(core.RoleRead, 0, "*")
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/login", `{"token":"cflx_x"}`), 401, "unauthorized", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/login", `{"token":"`+token+`"}`, "Origin", "http://evil.test"), 403, "forbidden_origin", nil)
	for name, srv := range map[string]*api.Server{"the leader": s, "a lagging node": lagging} {
		resp := apitest.DoRequest(srv, "POST", "/api/login", `{"token":"`+token+`"}`)
		cookie := resp.Header().Get("Set-Cookie")
		for _, want := range []string{"HttpOnly", "Secure", "SameSite=Strict", "Path=/"} {
			if resp.Code != 200 || !strings.Contains(cookie, want) {
				t.Fatalf("%s: %d %s %q lacks %s", name, resp.Code, resp.Body, cookie, want)
			}
		}
		cookie, _, _ = strings.Cut(cookie, ";")
		if resp := apitest.DoRequest(srv, "GET", "/topics/workspaces", "", "Cookie", cookie); resp.Code != 200 {
			t.Errorf("%s refuses the cookie: %s", name, resp.Body)
		}
		if resp := apitest.DoRequest(noAuth, "GET", "/topics/workspaces", "", "Cookie", strings.Replace(cookie, token, "old", 1)); resp.Code != 200 {
			t.Errorf("a node that needs no token checks cookies: %s", resp.Body)
		}
	}
	if resp := apitest.DoRequest(s, "POST", "/api/logout", ""); resp.Code != 204 || !strings.Contains(resp.Header().Get("Set-Cookie"), "Max-Age=0") {
		t.Errorf("%d %v", resp.Code, resp.Header())
	}
	m.Must(&auth.RevokeToken{Token: id})
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/login", `{"token":"`+token+`"}`), 401, "unauthorized", nil)
}

// A token that was created for a specific project is restricted to that project.
func TestProjectScopedTokens(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, _ := m.Server(nil)
	created := apitest.DecodeReply[struct{ Token, TokenID string }](t, apitest.DoRequest(s, "POST", "/api/create_token", `{"role":"admin"}`, "X-Project", "acme"))
	auth := []string{"Authorization", "Bearer " + created.Token}
	if doc := apitest.DoRequest(s, "GET", "/topics/workspaces", "", auth...); doc.Body.String() != "{}\n" {
		t.Errorf("without a project name, the token sees %s", doc.Body)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/topics/workspaces", "", append(auth, "X-Project", "default")...), 403, "forbidden", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/set_lease", `{"lease":60000}`, auth...), 403, "forbidden", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/create_token", `{}`, append(auth, "X-Project", "default")...), 403, "forbidden", nil)
}

// Open streams end when their token is revoked.
func TestStreamsEndWhenTokenIsRevoked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w, run := apitest.NodeWithInputs(t)
		token, id := m.Token(core.RoleRead, 0, "*")
		ended := make(chan int, 1)
		go func() {
			ended <- apitest.DoRequest(s, "GET", "/api/await_run?timeoutMs=300000&workspaceId="+w+"&runId="+run, "", "Authorization", "Bearer "+token).Code
		}()
		synctest.Wait()
		start := time.Now()
		m.Must(&auth.RevokeToken{Token: id})
		if code := <-ended; code != 200 || time.Since(start) > time.Second {
			t.Errorf("the stream ended with %d after %s", code, time.Since(start))
		}
	})
}

// Open streams end when a node administrator's signed token expires or the mesh secret is rotated.
func TestStreamsEndWhenSignedTokenBecomesInvalid(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		lifetime time.Duration
		rotated  bool
	}{"token expires": {time.Minute, false}, "secret rotated": {time.Hour, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m, noAuth, w, run := apitest.NodeWithInputs(t)
				var key atomic.Value
				key.Store("key")
				s := m.Serve(base.Config{Logger: noAuth.Logger, NeedsToken: true, IsSignedToken: func(t trust.Token) bool { return t.SignedBy([]byte(key.Load().(string)), time.Now()) }})
				token := trust.NewSignedToken([]byte("key"), trust.Fingerprint{}, time.Now().Add(tt.lifetime)).Text()
				ended := make(chan int, 1)
				go func() {
					ended <- apitest.DoRequest(s, "GET", "/api/await_run?timeoutMs=300000&workspaceId="+w+"&runId="+run, "", "Authorization", "Bearer "+token).Code
				}()
				synctest.Wait()
				start := time.Now()
				if tt.rotated {
					key.Store("another")
				}
				if code := <-ended; code != 200 || time.Since(start) > time.Minute+base.RecheckInterval {
					t.Errorf("the stream ended with %d after %s", code, time.Since(start))
				}
			})
		})
	}
}
