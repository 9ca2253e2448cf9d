package auth_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// A token's creator can grant at most its own role, workspaces, project and lifetime.
func TestTokenCannotExceedCreatorPermissions(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.Token(nil, core.RoleAdmin, "", "*")
	team := r.Token(root, core.RoleAdmin, "p", "team/*", "docs")
	for _, tt := range []struct {
		by       *core.Principal
		request  *auth.CreateToken
		wantCode string
	}{
		{root, r.NewToken(core.RoleAdmin, "", "*"), ""},
		{team, r.NewToken(core.RoleAdmin, "p", "team/*"), ""},
		{team, r.NewToken(core.RoleRead, "p", "team/a", "docs"), ""},
		{team, r.NewToken(core.RoleRead, "p", "*"), core.CodeForbidden},
		{team, r.NewToken(core.RoleRead, "p", "team"), core.CodeForbidden},
		{team, r.NewToken(core.RoleRead, "p", "docs/*"), core.CodeForbidden},
		{team, r.NewToken(core.RoleRead, "p", "docs", "prod"), core.CodeForbidden},
		{team, r.NewToken(core.RoleRead, "", "docs"), core.CodeForbidden},
		{team, r.NewToken(core.RoleRead, "q", "docs"), core.CodeForbidden},
		{r.Token(root, core.RoleOperate, "", "*"), r.NewToken(core.RoleRead, "", "*"), core.CodeForbidden},
	} {
		if tt.wantCode == "" {
			r.OK(&scheduler.Authenticated{By: *tt.by, Request: tt.request})
		} else {
			r.Refused(tt.wantCode, &scheduler.Authenticated{By: *tt.by, Request: tt.request})
		}
	}
	shortLived := r.NewToken(core.RoleAdmin, "", "*")
	shortLived.ExpiresAt = r.Now + 1000
	id := r.OK(shortLived).TokenID
	principal := core.TokenPrincipal(r.Store.View().Token(id))
	r.Refused(core.CodeForbidden, &scheduler.Authenticated{By: principal, Request: r.NewToken(core.RoleRead, "", "*")})
	longerLived := r.NewToken(core.RoleRead, "", "*")
	longerLived.ExpiresAt = shortLived.ExpiresAt + 1
	r.Refused(core.CodeForbidden, &scheduler.Authenticated{By: principal, Request: longerLived})
	longerLived.ExpiresAt--
	r.OK(&scheduler.Authenticated{By: principal, Request: longerLived})
}

func TestCreateToken(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	first := r.NewToken(core.RoleAdmin, "", "*")
	first.First = true
	id := r.OK(first).TokenID
	if repeated := r.OK(first).TokenID; repeated != id {
		t.Errorf("a duplicate request created %s in addition to %s", repeated, id)
	}
	other := r.NewToken(core.RoleAdmin, "", "*")
	other.First = true
	r.Refused(core.CodeForbidden, other)
	for field, change := range map[string]func(*auth.CreateToken){
		"hash": func(c *auth.CreateToken) { c.Hash = "ab" }, "role": func(c *auth.CreateToken) { c.Role = "root" }, "name": func(c *auth.CreateToken) { c.Name = "a\nb" },
		"workspaces": func(c *auth.CreateToken) { c.Workspaces = []string{"a*"} }, "expiresAt": func(c *auth.CreateToken) { c.ExpiresAt = r.Now },
	} {
		q := r.NewToken(core.RoleRead, "", "*")
		change(q)
		if reply := r.Step(q)[0]; reply.Err == nil || reply.Err.Details[field] != "invalid" {
			t.Errorf("%s: %+v", field, reply)
		}
	}
}

// A revoked token is refused, regardless of which node received the request and of that node's view
// of the token.
func TestRevokedTokenIsRefused(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	root := r.Token(nil, core.RoleAdmin, "", "*")
	team := r.Token(root, core.RoleAdmin, "p", "w")
	submit := &scheduler.Authenticated{By: *team, Request: rig.SubmitRun(w, r.Now)}
	r.OK(submit)
	r.Refused(core.CodeForbidden, &scheduler.Authenticated{By: *team, Request: &auth.RevokeToken{Token: root.Token}})
	r.OK(&scheduler.Authenticated{By: *root, Request: &auth.RevokeToken{Token: team.Token}})
	r.OK(&scheduler.Authenticated{By: *root, Request: &auth.RevokeToken{Token: team.Token}})
	r.Refused(core.CodeNotFound, &scheduler.Authenticated{By: *root, Request: &auth.RevokeToken{Token: "T"}})
	r.Refused(core.CodeUnauthorized, submit)

	forged := *root // permissions come from the state, not from the request
	forged.Token = r.Token(nil, core.RoleRead, "", "*").Token
	r.Refused(core.CodeForbidden, &scheduler.Authenticated{By: forged, Request: rig.SubmitRun(w, r.Now)})
	forged.Token = "T"
	r.Refused(core.CodeUnauthorized, &scheduler.Authenticated{By: forged, Request: rig.SubmitRun(w, r.Now)})

	shortLived := r.NewToken(core.RoleSubmit, "", "*")
	shortLived.ExpiresAt = r.Now + 10
	id := r.OK(shortLived).TokenID
	holder := core.TokenPrincipal(r.Store.View().Token(id))
	r.OK(&scheduler.Authenticated{By: holder, Request: rig.SubmitRun(w, r.Now)})
	r.Now += 10
	r.Refused(core.CodeUnauthorized, &scheduler.Authenticated{By: holder, Request: rig.SubmitRun(w, r.Now)})
}

// A request requires access to the workspace that owns the object, regardless of which workspace
// the request names.
func TestRequestsRequireWorkspaceAccess(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	prod := r.OK(&workspaces.CreateWorkspace{Project: "p", Name: "prod"}).WorkspaceID
	dev := r.OK(&workspaces.CreateWorkspace{Project: "p", Name: "dev", Base: prod}).WorkspaceID
	run := r.OK(rig.SubmitRun(prod, r.Now))
	r.OK(&sessions.OpenSession{Session: "S", Project: "p", Workspace: "prod", Node: core.WorkerPrefix + "1", NodeName: "w", Boot: "1"})
	id := func() string { return rig.ULIDAt(r.Now) }
	requests := map[string]func(workspace string) core.Request{
		"submit":   func(w string) core.Request { return rig.SubmitRun(w, r.Now) },
		"re-run":   func(w string) core.Request { return &runs.RerunStep{RequestID: id(), Workspace: w, Step: run.StepID} },
		"cancel":   func(w string) core.Request { return &runs.Cancel{Workspace: w, Execution: run.ExecutionID} },
		"register": func(w string) core.Request { return &deployments.RegisterManifests{Workspace: w} },
		"pause":    func(w string) core.Request { return &workspaces.PauseWorkspace{Workspace: w} },
		"resume":   func(w string) core.Request { return &workspaces.ResumeWorkspace{Workspace: w} },
		"base": func(w string) core.Request {
			return &workspaces.CreateWorkspace{Project: "p", Name: "dev/1", Base: prod}
		},
		"new base": func(w string) core.Request {
			return &workspaces.UpdateWorkspace{Workspace: dev, Rebase: true, Base: prod}
		},
		"new name": func(w string) core.Request { return &workspaces.UpdateWorkspace{Workspace: dev, Name: "other"} },
		"worker": func(w string) core.Request {
			return &sessions.OpenSession{Session: "S2", Project: "p", Workspace: "prod", Node: core.WorkerPrefix + "2", NodeName: "w", Boot: "1"}
		},
		"old worker": func(w string) core.Request { return &sessions.LoseSession{Session: "S"} },
		"history": func(w string) core.Request {
			return &settings.PutSetting{Name: state.ScopedName(state.SettingKeepRuns, prod, ""), Value: 1}
		},
		"setting":  func(w string) core.Request { return &settings.PutSetting{Name: state.SettingKeepRuns, Value: 1} },
		"node":     func(w string) core.Request { return &membership.RetireMember{ID: "N"} },
		"internal": func(w string) core.Request { return &packs.EraseLeftovers{} },
	}
	limited := r.Token(nil, core.RoleAdmin, "p", "dev", "dev/*")
	for name, newRequest := range requests {
		reply := r.Step(&scheduler.Authenticated{By: *limited, Request: newRequest(prod)})[0]
		if reply.Err == nil || reply.Err.Code != core.CodeForbidden || !strings.Contains(reply.Err.Message, "dev, dev/* in project p") {
			t.Errorf("%s in another workspace: %+v %v", name, reply.Response, reply.Err)
		}
	}
	for _, ref := range []state.Reference{{Kind: state.KindExecution, ID: run.ExecutionID}, {Kind: state.KindInput, ID: run.RunID + "/i1"}} {
		leak := rig.SubmitRun(dev, r.Now)
		leak.Arguments = []state.Value{{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{ref}}}
		r.Refused(core.CodeForbidden, &scheduler.Authenticated{By: *limited, Request: leak}) // its tasks could read the result of a run in prod
	}
	r.Refused(core.CodeForbidden, &scheduler.Authenticated{By: *limited, Request: requests["re-run"](dev)}) // it would show the arguments of a run in prod
	admin := r.Token(nil, core.RoleAdmin, "", "*")
	for _, name := range []string{"submit", "register", "pause", "resume", "re-run", "new base", "worker", "old worker", "history", "setting"} {
		r.OK(&scheduler.Authenticated{By: *admin, Request: requests[name](prod)})
	}
	reader := r.Token(nil, core.RoleRead, "", "*")
	for name, newRequest := range requests {
		if reply := r.Step(&scheduler.Authenticated{By: *reader, Request: newRequest(prod)})[0]; reply.Err == nil || reply.Err.Code != core.CodeForbidden {
			t.Errorf("%s was not forbidden for a read-only token: %+v", name, reply)
		}
	}
}

func TestPrincipalSurvivesEncoding(t *testing.T) {
	t.Parallel()
	principal := core.Principal{Token: "T", Name: "n", Role: core.RoleRead, Project: "p", Workspaces: []string{"a"}}
	data, err := scheduler.EncodeRequest(&scheduler.Authenticated{By: principal, Request: &auth.RevokeToken{Token: "T2"}})
	if err != nil {
		t.Fatal(err)
	}
	r, err := scheduler.DecodeRequest(data)
	if err != nil {
		t.Fatal(err)
	}
	a, ok := r.(*scheduler.Authenticated)
	if !ok || fmt.Sprint(a.By) != fmt.Sprint(principal) || scheduler.Name(r) != "revoke_token" || a.Request.(*auth.RevokeToken).Token != "T2" {
		t.Errorf("decoded as %+v", r)
	}
}
