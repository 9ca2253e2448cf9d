package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

// everywhere are the routes that are about no workspace, beside those for the whole mesh: a token
// of any workspace may use them, and sees nothing of other workspaces.
var everywhere = []string{
	"GET /api/discover", "GET /api/nodes", "GET /topics/workspaces", "GET /api/history", "POST /api/create_token", "GET /topics/tokens",
	"GET /blobs/{key...}", "HEAD /blobs/{key...}", "PUT /blobs/{key...}", "POST /api/hold_blobs", // a blob belongs to those who know the hash of its content
	"GET /api/desk", "GET /api/desk/run", "GET /api/desk/file", "POST /api/desk/stop", "POST /api/desk/mail", // of the caller's own runs
	"GET /api/worker",       // looks at the workspace in the first frame: TestRelayRefuses, TestRequestsNeedTheirWorkspace
	"GET /topics/calendars", // schedules of all workspaces may name them
}

// token makes a token and gives its text.
func (m *memory) token(role string, expiresAt int64, workspaces ...string) (text, id string) {
	m.t.Helper()
	token := trust.NewToken(trust.APIPrefix, trust.Fingerprint{})
	id = m.must(&scheduler.CreateToken{Hash: token.Hash(), Role: role, Workspaces: workspaces, ExpiresAt: expiresAt}).TokenID
	return token.Text(), id
}

// caller is a row of the matrix: what it sends, and what its role is where the token is valid.
type caller struct {
	name, header, role string
	elsewhere          bool
}

func callers(m *memory) (all []caller) {
	other := trust.NewToken(trust.APIPrefix, trust.Fingerprint{}).Text()
	revoked, id := m.token(scheduler.RoleAdmin, 0, "*")
	m.must(&scheduler.RevokeToken{Token: id})
	expired, _ := m.token(scheduler.RoleAdmin, m.now()+3, "*") // the others take longer
	all = []caller{{name: "no token"}, {name: "empty", header: "Bearer "}, {name: "malformed", header: "Bearer cflx_x"}, {name: "another scheme", header: "Basic " + other},
		{name: "another mesh", header: "Bearer " + other}, {name: "revoked", header: "Bearer " + revoked}, {name: "expired", header: "Bearer " + expired},
		{name: "join token", header: "Bearer " + trust.NewToken(trust.JoinPrefix, trust.Fingerprint{}).Text()}}
	var here []caller // last, as they change things
	for _, role := range []string{scheduler.RoleRead, scheduler.RoleSubmit, scheduler.RoleWorker, scheduler.RoleOperate, scheduler.RoleAdmin} {
		token, _ := m.token(role, 0, "*")
		other, _ := m.token(role, 0, "elsewhere", "default/*", "defaul")
		here = append(here, caller{role, "Bearer " + token, role, false})
		all = append(all, caller{role + " elsewhere", "Bearer " + other, role, true})
	}
	return append(all, here...)
}

// want is what the table of routes says about a caller: 401, 403, or 0 for an answer.
func (c caller) want(to route) int {
	name := to.method + " " + to.path
	anywhere := slices.Contains(everywhere, name)
	switch {
	case to.needs == permOpen:
		return 0
	case to.needs == permSuper:
		return 403
	case c.role == "":
		return 401
	case !scheduler.Principal{Role: c.role}.Allows(to.needs.role), c.elsewhere && (to.needs.meshWide || !anywhere):
		return 403
	}
	return 0
}

// TestAccess asks every route as every kind of caller, at the leader and at a node that passes the
// request on.
func TestAccess(t *testing.T) {
	t.Parallel()
	for _, to := range routes {
		name := to.method + " " + to.path
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { // some wait
				m, open, all := furnished(t, "shop")
				leader, late := twoNodes(m, open)
				q := (&asker{route: to, value: all.value}).ask()
				for _, c := range callers(m) {
					for at, s := range map[string]*Server{"the leader": leader, "a node that is behind": late} {
						before := m.store.Index()
						var header []string
						if c.header != "" {
							header = []string{"Authorization", c.header}
						}
						rep := ask(s, q.method, q.path, q.body, header...)
						want := c.want(to)
						if got := rep.Code; want != 0 && got != want || want == 0 && (got == 401 || got == 403) {
							t.Errorf("%s at %s: %d %s, want %d", c.name, at, got, rep.Body, want)
						}
						if want != 0 && m.store.Index() != before {
							t.Errorf("%s at %s was refused and has changed something", c.name, at)
						}
						if want != 0 && to.method != http.MethodHead && !strings.Contains(rep.Body.String(), `"message":"`) {
							t.Errorf("%s at %s is not told why: %s", c.name, at, rep.Body)
						}
					}
				}
			})
		})
	}
}

// twoNodes are the leader, which has the state of m, and a node that has nothing yet and passes
// requests on.
func twoNodes(m *memory, open *Server) (leader, late *Server) {
	c := open.Config
	c.NeedsToken = true
	leader = m.serve(c)
	follower := newMemory(m.t)
	follower.behind, follower.nodes.leader = true, leader
	return leader, follower.serve(c)
}

// TestOtherWorkspacesStayHidden asks each route for things of another workspace, or of some here
// and some there, with a token that is for one workspace. What only the other workspace has must
// not be in an answer, unless the request has named it.
func TestOtherWorkspacesStayHidden(t *testing.T) {
	t.Parallel()
	var seen atomic.Int32
	t.Run("routes", func(t *testing.T) {
		for _, to := range routes {
			t.Run(to.method+" "+to.path, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { // streams go on until their client leaves
					m, open, theirs := furnished(t, "shop")
					ours := m.furnish("staging", "mine")
					token, _ := m.token(scheduler.RoleAdmin, 0, "staging")
					leader, late := twoNodes(m, open)
					if strings.Contains(listen(open, (&asker{route: to, value: theirs.value}).ask(), "", false), "shop") {
						seen.Add(1)
					}
					for _, q := range mixed(to, ours, theirs) {
						for at, s := range map[string]*Server{"the leader": leader, "a node that is behind": late} {
							for _, live := range []bool{false, true} {
								if live && to.events == nil {
									continue
								}
								said := listen(s, q, token, live)
								for _, named := range theirs {
									if text, _ := named.(string); strings.Contains(text, "shop") && (strings.Contains(q.path, url.PathEscape(text)) || strings.Contains(q.path, url.QueryEscape(text)) || strings.Contains(q.body, text)) {
										said = strings.ReplaceAll(said, text, "")
									}
								}
								if strings.Contains(said, "shop") {
									t.Errorf("%s %s, asked by a token for another workspace, says at %s: %s", q.path, q.body, at, said)
								}
							}
						}
					}
				})
			})
		}
	})
	if n := seen.Load(); n < 25 {
		t.Errorf("only %d routes show what the test looks for to those who may see it", n)
	}
}

// listen returns all that is answered within a second.
func listen(s *Server, q question, token string, live bool) string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	r := httptest.NewRequestWithContext(ctx, q.method, "http://localhost"+q.path, strings.NewReader(q.body))
	r.Header.Set("Content-Type", "application/json")
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	if live {
		r.Header.Set("Accept", "text/event-stream")
	}
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, r)
	return fmt.Sprint(w.Code, w.Header(), w.Body)
}

// TestAccessWithoutNeed: on loopback a client needs no token, but a wrong one is refused, and a
// right one limits its holder.
func TestAccessWithoutNeed(t *testing.T) {
	t.Parallel()
	m, s, w, _ := asking(t)
	for _, c := range callers(m) {
		want := 200
		if c.header != "" && c.role == "" {
			want = 401
		} else if c.elsewhere {
			want = 403
		}
		var header []string
		if c.header != "" {
			header = []string{"Authorization", c.header}
		}
		if rep := ask(s, "GET", "/topics/workspaces/"+w+"/queue", "", header...); rep.Code != want {
			t.Errorf("%s: %d %s", c.name, rep.Code, rep.Body)
		}
	}
}

// TestTokensOverHTTP: one is created, used, listed and revoked; what it may not see is not listed.
func TestTokensOverHTTP(t *testing.T) {
	t.Parallel()
	m := newMemory(t)
	plain, w := m.server(nil)
	s := m.serve(Config{Logger: plain.Logger, NeedsToken: true, Meshes: func() []trust.Fingerprint { return []trust.Fingerprint{{7}} }})
	root, rootID := m.token(scheduler.RoleAdmin, 0, "*")
	as := func(token string) []string { return []string{"Authorization", "Bearer " + token} }
	made := decodeReply[struct{ Token, TokenID, ExternalID string }](t, ask(s, "POST", "/api/create_token", `{"name":"ci","workspaces":["default"],"expiresAt":4000000000}`, as(root)...))
	parsed, err := trust.ParseToken(trust.APIPrefix, made.Token)
	if err != nil || parsed.Mesh != (trust.Fingerprint{7}) || made.TokenID != made.ExternalID {
		t.Fatalf("%+v %v", made, err)
	}
	if rep := ask(s, "POST", "/api/submit_workflow", `{"workspaceId":"`+w+`","module":"m","target":"t","arguments":[]}`, as(made.Token)...); rep.Code != 200 {
		t.Errorf("its holder is refused: %s", rep.Body)
	}
	for run := range m.store.View().RunsByWorkspace(w, 0, "") {
		if run.CreatedBy != made.TokenID {
			t.Errorf("the run was created by %q", run.CreatedBy)
		}
	}
	exact := `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[["value","{\"data\":1,\"exact\":\"gASILg==\"}"]]}`
	checkRefusal(t, ask(s, "POST", "/api/submit_workflow", exact, as(made.Token)...), 403, "forbidden", nil)
	fragment := `\"references\":[{\"type\":\"fragment\",\"format\":\"json\",\"blobKey\":\"` + strings.Repeat("ab", 32) + `\",\"metadata\":{\"model\":\"script.X\"}}]`
	imports := strings.Replace(exact, `\"exact\":\"gASILg==\"`, fragment, 1)
	checkRefusal(t, ask(s, "POST", "/api/submit_workflow", imports, as(made.Token)...), 403, "forbidden", nil)
	if rep := ask(s, "POST", "/api/submit_workflow", exact, as(root)...); rep.Code != 200 {
		t.Errorf("an administrator may not send an object: %s", rep.Body)
	}
	result := `{"workspaceId":"` + w + `","stepId":"R:1","resultValue":"{\"data\":1,\"exact\":\"gASILg==\"}"}`
	if rep := ask(s, "POST", "/api/repair_step", result, as(made.Token)...); rep.Code != 403 || !strings.Contains(rep.Body.String(), "Python object") {
		t.Errorf("an object as the result of a repair: %s", rep.Body)
	}
	list := decodeReply[map[string]apitype.Token](t, ask(s, "GET", "/topics/tokens", "", as(root)...))
	ci := list[made.TokenID]
	if len(list) != 2 || *ci.Name != "ci" || ci.Role != "submit" || !slices.Equal(ci.Workspaces, []string{"default"}) || *ci.ExpiresAt != 4000000000 || ci.CreatedBy.ExternalID != rootID {
		t.Errorf("%+v", list)
	}
	team, _ := m.token(scheduler.RoleAdmin, 0, "default")
	if list := decodeReply[map[string]apitype.Token](t, ask(s, "GET", "/topics/tokens", "", as(team)...)); len(list) != 2 || list[rootID].ID != "" {
		t.Errorf("an administrator of one workspace sees %+v", list)
	}
	if strings.Contains(fmt.Sprint(ask(s, "GET", "/topics/tokens", "", as(root)...).Body), parsed.Hash()) {
		t.Error("the list shows hashes")
	}
	if rep := ask(s, "POST", "/api/revoke_token", `{"externalId":"`+made.TokenID+`"}`, as(root)...); rep.Code != 204 {
		t.Errorf("%d %s", rep.Code, rep.Body)
	}
	checkRefusal(t, ask(s, "GET", "/api/discover", "", as(made.Token)...), 401, "unauthorized", nil)
}

// TestLogsOfOtherWorkspaces: steps of a run may have been repeated in a workspace that the token is
// not for.
func TestLogsOfOtherWorkspaces(t *testing.T) {
	t.Parallel()
	m, s, w, run := asking(t)
	other := m.must(&scheduler.CreateWorkspace{Project: "default", Name: "other", Base: w}).WorkspaceID
	token, _ := m.token(scheduler.RoleRead, 0, "default")
	if rep := ask(s, "GET", "/logs?run="+run, "", "Authorization", "Bearer "+token); rep.Code != 200 || !slices.Equal(m.logs.asked.Workspaces, []string{w}) {
		t.Errorf("%d %s, with the lines of %v", rep.Code, rep.Body, m.logs.asked.Workspaces)
	}
	checkRefusal(t, ask(s, "GET", "/logs?run="+run+"&workspaces="+other, "", "Authorization", "Bearer "+token), 403, "forbidden", nil)
	if rep := ask(s, "GET", "/logs?run="+run, ""); rep.Code != 200 || len(m.logs.asked.Workspaces) > 0 {
		t.Errorf("%d %s, with the lines of %v alone", rep.Code, rep.Body, m.logs.asked.Workspaces)
	}
}

// TestSignedToken: it needs no state, and ends by itself.
func TestSignedToken(t *testing.T) {
	t.Parallel()
	m := newMemory(t)
	open, _ := m.server(nil)
	s := m.serve(Config{Logger: open.Logger, NeedsToken: true, Signed: func(t trust.Token) bool { return t.SignedBy([]byte("key"), time.Now()) }})
	for until, want := range map[time.Duration]int{time.Hour: 200, -time.Hour: 401} {
		token := trust.Signed([]byte("key"), trust.Fingerprint{}, time.Now().Add(until)).Text()
		if rep := ask(s, "GET", "/topics/tokens", "", "Authorization", "Bearer "+token); rep.Code != want {
			t.Errorf("with an end in %s: %d %s", until, rep.Code, rep.Body)
		}
	}
}

// TestLogin: a browser that has logged in needs no header, also where its request is passed on; its
// page cannot read the token.
func TestLogin(t *testing.T) {
	t.Parallel()
	m := newMemory(t)
	open, _ := m.server(nil)
	s := m.serve(Config{Logger: open.Logger, NeedsToken: true})
	follower := newMemory(t)
	follower.behind, follower.nodes.leader = true, s
	late := follower.serve(Config{Logger: open.Logger, NeedsToken: true})
	token, id := m.token(scheduler.RoleRead, 0, "*")
	checkRefusal(t, ask(s, "POST", "/api/login", `{"token":"cflx_x"}`), 401, "unauthorized", nil)
	checkRefusal(t, ask(s, "POST", "/api/login", `{"token":"`+token+`"}`, "Origin", "http://evil.test"), 403, "forbidden_origin", nil)
	for name, at := range map[string]*Server{"the leader": s, "a node that is behind": late} {
		rep := ask(at, "POST", "/api/login", `{"token":"`+token+`"}`)
		cookie := rep.Header().Get("Set-Cookie")
		for _, want := range []string{"HttpOnly", "Secure", "SameSite=Strict", "Path=/"} {
			if rep.Code != 200 || !strings.Contains(cookie, want) {
				t.Fatalf("%s: %d %s %q lacks %s", name, rep.Code, rep.Body, cookie, want)
			}
		}
		cookie, _, _ = strings.Cut(cookie, ";")
		if rep := ask(at, "GET", "/topics/workspaces", "", "Cookie", cookie); rep.Code != 200 {
			t.Errorf("%s refuses the cookie: %s", name, rep.Body)
		}
		if rep := ask(open, "GET", "/topics/workspaces", "", "Cookie", strings.Replace(cookie, token, "old", 1)); rep.Code != 200 {
			t.Errorf("a node that needs no token looks at cookies: %s", rep.Body)
		}
	}
	if rep := ask(s, "POST", "/api/logout", ""); rep.Code != 204 || !strings.Contains(rep.Header().Get("Set-Cookie"), "Max-Age=0") {
		t.Errorf("%d %v", rep.Code, rep.Header())
	}
	m.must(&scheduler.RevokeToken{Token: id})
	checkRefusal(t, ask(s, "POST", "/api/login", `{"token":"`+token+`"}`), 401, "unauthorized", nil)
}

// TestTokensOfProjects: a project that is named binds the token.
func TestTokensOfProjects(t *testing.T) {
	t.Parallel()
	m := newMemory(t)
	s, _ := m.server(nil)
	made := decodeReply[struct{ Token, TokenID string }](t, ask(s, "POST", "/api/create_token", `{"role":"admin"}`, "X-Project", "acme"))
	as := []string{"Authorization", "Bearer " + made.Token}
	if doc := ask(s, "GET", "/topics/workspaces", "", as...); doc.Body.String() != "{}\n" {
		t.Errorf("without a name it sees %s", doc.Body)
	}
	checkRefusal(t, ask(s, "GET", "/topics/workspaces", "", append(as, "X-Project", "default")...), 403, "forbidden", nil)
	checkRefusal(t, ask(s, "POST", "/api/set_lease", `{"lease":60000}`, as...), 403, "forbidden", nil)
	checkRefusal(t, ask(s, "POST", "/api/create_token", `{}`, append(as, "X-Project", "default")...), 403, "forbidden", nil)
}

// TestStreamsEndWithTheirToken: what is open when a token is revoked does not go on.
func TestStreamsEndWithTheirToken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w, run := asking(t)
		token, id := m.token(scheduler.RoleRead, 0, "*")
		ended := make(chan int, 1)
		go func() {
			ended <- ask(s, "GET", "/api/await_run?timeoutMs=300000&workspaceId="+w+"&runId="+run, "", "Authorization", "Bearer "+token).Code
		}()
		synctest.Wait()
		began := time.Now()
		m.must(&scheduler.RevokeToken{Token: id})
		if code := <-ended; code != 200 || time.Since(began) > time.Second {
			t.Errorf("it ended with %d after %s", code, time.Since(began))
		}
	})
}

// TestStreamsEndWithTheirSignature: the token of a node's administrator ends at its time, or when
// the mesh gets a new secret.
func TestStreamsEndWithTheirSignature(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		lasts   time.Duration
		rotated bool
	}{"its time": {time.Minute, false}, "a new secret": {time.Hour, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m, open, w, run := asking(t)
				var key atomic.Value
				key.Store("key")
				s := m.serve(Config{Logger: open.Logger, NeedsToken: true, Signed: func(t trust.Token) bool { return t.SignedBy([]byte(key.Load().(string)), time.Now()) }})
				token := trust.Signed([]byte("key"), trust.Fingerprint{}, time.Now().Add(tt.lasts)).Text()
				ended := make(chan int, 1)
				go func() {
					ended <- ask(s, "GET", "/api/await_run?timeoutMs=300000&workspaceId="+w+"&runId="+run, "", "Authorization", "Bearer "+token).Code
				}()
				synctest.Wait()
				began := time.Now()
				if tt.rotated {
					key.Store("another")
				}
				if code := <-ended; code != 200 || time.Since(began) > time.Minute+recheckInterval {
					t.Errorf("it ended with %d after %s", code, time.Since(began))
				}
			})
		})
	}
}

func decodeReply[T any](t *testing.T, rep *httptest.ResponseRecorder) (doc T) {
	t.Helper()
	if err := json.Unmarshal(rep.Body.Bytes(), &doc); err != nil || rep.Code != 200 {
		t.Fatalf("%d %s", rep.Code, rep.Body)
	}
	return doc
}
