package auth_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// A repeated request changes nothing, and logins end when their issuer is removed or when they
// expire.
func TestIssuers(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	readGrants := []state.Grant{{Role: core.RoleRead, Workspaces: []string{query.AllWorkspaces}}}
	add := &auth.AddIssuer{URL: "https://a.example.com", ClientID: "c", ClientSecret: []byte("s"), Grants: readGrants}
	r.OK(add)
	r.OK(add)
	other := &auth.AddIssuer{URL: add.URL, ClientID: "c", ClientSecret: []byte("s"), Grants: []state.Grant{{Role: core.RoleAdmin, Workspaces: []string{query.AllWorkspaces}}}}
	r.Refused(core.CodeBadRequest, other)
	r.Refused(core.CodeBadRequest, &auth.AddIssuer{URL: add.URL, Project: "p", ClientID: "c", ClientSecret: []byte("s"), Grants: readGrants})
	r.Refused(core.CodeBadRequest, &auth.AddIssuer{URL: add.URL, ClientID: "c", ClientSecret: []byte("s"), Grants: readGrants, Keys: []byte("{}"), Fixed: true})
	for _, bad := range []*auth.AddIssuer{
		{URL: "https://b.example.com", Grants: readGrants},
		{URL: "https://b.example.com", ClientID: "c"},
		{URL: "https://b.example.com", ClientID: "c", Grants: []state.Grant{{Role: "root", Workspaces: []string{"*"}}}},
		{URL: "https://b.example.com", ClientID: "c", Grants: []state.Grant{{Role: core.RoleRead, Workspaces: []string{"{}"}}}},
		{URL: "https://b.example.com", ClientID: "c", Grants: []state.Grant{{Role: core.RoleRead}}},
	} {
		r.Refused(core.CodeBadRequest, bad)
	}
	issuer := r.Store.View().IssuerByURL(add.URL).ID
	login := func(expires int64) string {
		q := r.NewToken(core.RoleRead, "", query.AllWorkspaces)
		q.Issuer, q.User, q.ExpiresAt = issuer, "ann", expires
		return r.OK(q).TokenID
	}
	staticToken := r.Token(nil, core.RoleRead, "", query.AllWorkspaces)
	first := login(0)
	principal := core.TokenPrincipal(r.Store.View().Token(first))
	if principal.Creator() != "user:ann" {
		t.Errorf("the login belongs to %s", principal.Creator())
	}
	r.OK(&auth.RevokeToken{Token: first})
	second := login(0)
	if r.Store.View().Token(first) != nil {
		t.Error("a revoked login still exists after the next login")
	}
	r.OK(&auth.RemoveIssuer{URL: add.URL})
	r.OK(&auth.RemoveIssuer{URL: add.URL})
	if v := r.Store.View(); v.Token(second) != nil || v.Token(staticToken.Token) == nil {
		t.Error("removing the issuer deleted the wrong tokens")
	}
	q := r.NewToken(core.RoleRead, "", query.AllWorkspaces)
	q.Issuer = issuer
	r.Refused(core.CodeUnauthorized, q)
	r.Refused(core.CodeUnauthorized, &scheduler.Authenticated{By: core.Principal{Issuer: issuer, User: "ann", Role: core.RoleAdmin, Workspaces: []string{query.AllWorkspaces}}, Request: &workspaces.CreateWorkspace{Project: "p", Name: "w"}})
}
