package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestPatterns(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		pattern, name string
		want          bool
	}{
		{"*", "prod", true}, {"*", "*", true}, {"*", "a/*", true},
		{"prod", "prod", true}, {"prod", "production", false}, {"prod", "prod/eu", false}, {"prod", "*", false}, {"prod", "prod/*", false},
		{"prod/*", "prod/eu", true}, {"prod/*", "prod/eu/1", true}, {"prod/*", "prod", false}, {"prod/*", "production", false},
		{"prod/*", "prod/*", true}, {"prod/*", "prod/eu/*", true}, {"prod/eu/*", "prod/*", false}, {"prod/*", "*", false},
	} {
		if got := covers(tt.pattern, tt.name); got != tt.want {
			t.Errorf("covers(%s, %s) = %v", tt.pattern, tt.name, got)
		}
	}
	for pattern, want := range map[string]bool{"*": true, "a": true, "a/*": true, "a/b": true, "a/b/*": true, "": false, "/*": false, "a*": false, "*/a": false, "a/**": false, "a/*/b": false, "a//*": false} {
		if validPattern(pattern) != want {
			t.Errorf("validPattern(%q) = %v", pattern, !want)
		}
	}
}

// token creates a token on behalf of a principal (nil for the mesh itself), and returns the new
// token's principal.
func (r *rig) token(principal *Principal, role, project string, workspaces ...string) *Principal {
	r.Helper()
	id := r.ok(r.onBehalfOf(principal, r.newToken(role, project, workspaces...))).TokenID
	p := TokenPrincipal(r.store.View().Token(id))
	return &p
}

func (r *rig) newToken(role, project string, workspaces ...string) *CreateToken {
	return &CreateToken{Hash: fmt.Sprintf("%064x", r.ids.Uint64()), Role: role, Project: project, Workspaces: workspaces}
}

func (r *rig) onBehalfOf(principal *Principal, q Request) Request {
	if principal == nil {
		return q
	}
	return &Authenticated{By: *principal, Request: q}
}

// A token's creator can grant at most its own role, workspaces, project and lifetime.
func TestTokenCannotExceedCreatorPermissions(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.token(nil, RoleAdmin, "", "*")
	team := r.token(root, RoleAdmin, "p", "team/*", "docs")
	for _, tt := range []struct {
		by       *Principal
		request  *CreateToken
		wantCode string
	}{
		{root, r.newToken(RoleAdmin, "", "*"), ""},
		{team, r.newToken(RoleAdmin, "p", "team/*"), ""},
		{team, r.newToken(RoleRead, "p", "team/a", "docs"), ""},
		{team, r.newToken(RoleRead, "p", "*"), CodeForbidden},
		{team, r.newToken(RoleRead, "p", "team"), CodeForbidden},
		{team, r.newToken(RoleRead, "p", "docs/*"), CodeForbidden},
		{team, r.newToken(RoleRead, "p", "docs", "prod"), CodeForbidden},
		{team, r.newToken(RoleRead, "", "docs"), CodeForbidden},
		{team, r.newToken(RoleRead, "q", "docs"), CodeForbidden},
		{r.token(root, RoleOperate, "", "*"), r.newToken(RoleRead, "", "*"), CodeForbidden},
	} {
		if tt.wantCode == "" {
			r.ok(&Authenticated{By: *tt.by, Request: tt.request})
		} else {
			r.refused(tt.wantCode, &Authenticated{By: *tt.by, Request: tt.request})
		}
	}
	shortLived := r.newToken(RoleAdmin, "", "*")
	shortLived.ExpiresAt = r.now + 1000
	id := r.ok(shortLived).TokenID
	principal := TokenPrincipal(r.store.View().Token(id))
	r.refused(CodeForbidden, &Authenticated{By: principal, Request: r.newToken(RoleRead, "", "*")})
	longerLived := r.newToken(RoleRead, "", "*")
	longerLived.ExpiresAt = shortLived.ExpiresAt + 1
	r.refused(CodeForbidden, &Authenticated{By: principal, Request: longerLived})
	longerLived.ExpiresAt--
	r.ok(&Authenticated{By: principal, Request: longerLived})
}

func TestCreateToken(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	first := r.newToken(RoleAdmin, "", "*")
	first.First = true
	id := r.ok(first).TokenID
	if repeated := r.ok(first).TokenID; repeated != id {
		t.Errorf("a duplicate request created %s in addition to %s", repeated, id)
	}
	other := r.newToken(RoleAdmin, "", "*")
	other.First = true
	r.refused(CodeForbidden, other)
	for field, change := range map[string]func(*CreateToken){
		"hash": func(c *CreateToken) { c.Hash = "ab" }, "role": func(c *CreateToken) { c.Role = "root" }, "name": func(c *CreateToken) { c.Name = "a\nb" },
		"workspaces": func(c *CreateToken) { c.Workspaces = []string{"a*"} }, "expiresAt": func(c *CreateToken) { c.ExpiresAt = r.now },
	} {
		q := r.newToken(RoleRead, "", "*")
		change(q)
		if reply := r.step(q)[0]; reply.Err == nil || reply.Err.Details[field] != "invalid" {
			t.Errorf("%s: %+v", field, reply)
		}
	}
}

// A revoked token is refused, regardless of which node received the request and of that node's view
// of the token.
func TestRevokedTokenIsRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	w := r.workspace()
	root := r.token(nil, RoleAdmin, "", "*")
	team := r.token(root, RoleAdmin, "p", "w")
	submit := &Authenticated{By: *team, Request: submitRun(w, r.now)}
	r.ok(submit)
	r.refused(CodeForbidden, &Authenticated{By: *team, Request: &RevokeToken{Token: root.Token}})
	r.ok(&Authenticated{By: *root, Request: &RevokeToken{Token: team.Token}})
	r.ok(&Authenticated{By: *root, Request: &RevokeToken{Token: team.Token}})
	r.refused(CodeNotFound, &Authenticated{By: *root, Request: &RevokeToken{Token: "T"}})
	r.refused(CodeUnauthorized, submit)

	forged := *root // permissions come from the state, not from the request
	forged.Token = r.token(nil, RoleRead, "", "*").Token
	r.refused(CodeForbidden, &Authenticated{By: forged, Request: submitRun(w, r.now)})
	forged.Token = "T"
	r.refused(CodeUnauthorized, &Authenticated{By: forged, Request: submitRun(w, r.now)})

	shortLived := r.newToken(RoleSubmit, "", "*")
	shortLived.ExpiresAt = r.now + 10
	id := r.ok(shortLived).TokenID
	holder := TokenPrincipal(r.store.View().Token(id))
	r.ok(&Authenticated{By: holder, Request: submitRun(w, r.now)})
	r.now += 10
	r.refused(CodeUnauthorized, &Authenticated{By: holder, Request: submitRun(w, r.now)})
}

// A request requires access to the workspace that owns the object, regardless of which workspace
// the request names.
func TestRequestsRequireWorkspaceAccess(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	prod := r.ok(&CreateWorkspace{Project: "p", Name: "prod"}).WorkspaceID
	dev := r.ok(&CreateWorkspace{Project: "p", Name: "dev", Base: prod}).WorkspaceID
	run := r.ok(submitRun(prod, r.now))
	r.ok(&OpenSession{Session: "S", Project: "p", Workspace: "prod", Node: WorkerPrefix + "1", NodeName: "w", Boot: "1"})
	id := func() string { return ulidAt(r.now) }
	requests := map[string]func(workspace string) Request{
		"submit":   func(w string) Request { return submitRun(w, r.now) },
		"re-run":   func(w string) Request { return &RerunStep{RequestID: id(), Workspace: w, Step: run.StepID} },
		"cancel":   func(w string) Request { return &Cancel{Workspace: w, Execution: run.ExecutionID} },
		"register": func(w string) Request { return &RegisterManifests{Workspace: w} },
		"pause":    func(w string) Request { return &PauseWorkspace{Workspace: w} },
		"resume":   func(w string) Request { return &ResumeWorkspace{Workspace: w} },
		"base":     func(w string) Request { return &CreateWorkspace{Project: "p", Name: "dev/1", Base: prod} },
		"new base": func(w string) Request { return &UpdateWorkspace{Workspace: dev, Rebase: true, Base: prod} },
		"new name": func(w string) Request { return &UpdateWorkspace{Workspace: dev, Name: "other"} },
		"worker": func(w string) Request {
			return &OpenSession{Session: "S2", Project: "p", Workspace: "prod", Node: WorkerPrefix + "2", NodeName: "w", Boot: "1"}
		},
		"old worker": func(w string) Request { return &LoseSession{Session: "S"} },
		"history": func(w string) Request {
			return &PutSetting{Name: state.ScopedName(state.SettingKeepRuns, prod, ""), Value: 1}
		},
		"setting":  func(w string) Request { return &PutSetting{Name: state.SettingKeepRuns, Value: 1} },
		"node":     func(w string) Request { return &RetireMember{ID: "N"} },
		"internal": func(w string) Request { return &EraseLeftovers{} },
	}
	limited := r.token(nil, RoleAdmin, "p", "dev", "dev/*")
	for name, newRequest := range requests {
		reply := r.step(&Authenticated{By: *limited, Request: newRequest(prod)})[0]
		if reply.Err == nil || reply.Err.Code != CodeForbidden || !strings.Contains(reply.Err.Message, "dev, dev/* in project p") {
			t.Errorf("%s in another workspace: %+v %v", name, reply.Response, reply.Err)
		}
	}
	for _, ref := range []state.Reference{{Kind: state.KindExecution, ID: run.ExecutionID}, {Kind: state.KindInput, ID: run.RunID + "/i1"}} {
		leak := submitRun(dev, r.now)
		leak.Arguments = []state.Value{{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{ref}}}
		r.refused(CodeForbidden, &Authenticated{By: *limited, Request: leak}) // its tasks could read the result of a run in prod
	}
	r.refused(CodeForbidden, &Authenticated{By: *limited, Request: requests["re-run"](dev)}) // it would show the arguments of a run in prod
	admin := r.token(nil, RoleAdmin, "", "*")
	for _, name := range []string{"submit", "register", "pause", "resume", "re-run", "new base", "worker", "old worker", "history", "setting"} {
		r.ok(&Authenticated{By: *admin, Request: requests[name](prod)})
	}
	reader := r.token(nil, RoleRead, "", "*")
	for name, newRequest := range requests {
		if reply := r.step(&Authenticated{By: *reader, Request: newRequest(prod)})[0]; reply.Err == nil || reply.Err.Code != CodeForbidden {
			t.Errorf("%s was not forbidden for a read-only token: %+v", name, reply)
		}
	}
}

func TestPrincipalSurvivesEncoding(t *testing.T) {
	t.Parallel()
	principal := Principal{Token: "T", Name: "n", Role: RoleRead, Project: "p", Workspaces: []string{"a"}}
	data, err := EncodeRequest(&Authenticated{By: principal, Request: &RevokeToken{Token: "T2"}})
	if err != nil {
		t.Fatal(err)
	}
	r, err := DecodeRequest(data)
	if err != nil {
		t.Fatal(err)
	}
	a, ok := r.(*Authenticated)
	if !ok || fmt.Sprint(a.By) != fmt.Sprint(principal) || Name(r) != "revoke_token" || a.Request.(*RevokeToken).Token != "T2" {
		t.Errorf("decoded as %+v", r)
	}
}
