package scheduler

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// A repeated request changes nothing, and logins end when their issuer is removed or when they
// expire.
func TestIssuers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	readGrants := []state.Grant{{Role: RoleRead, Workspaces: []string{AllWorkspaces}}}
	add := &AddIssuer{URL: "https://a.example.com", ClientID: "c", ClientSecret: []byte("s"), Grants: readGrants}
	r.ok(add)
	r.ok(add)
	other := &AddIssuer{URL: add.URL, ClientID: "c", ClientSecret: []byte("s"), Grants: []state.Grant{{Role: RoleAdmin, Workspaces: []string{AllWorkspaces}}}}
	r.refused(CodeBadRequest, other)
	r.refused(CodeBadRequest, &AddIssuer{URL: add.URL, Project: "p", ClientID: "c", ClientSecret: []byte("s"), Grants: readGrants})
	r.refused(CodeBadRequest, &AddIssuer{URL: add.URL, ClientID: "c", ClientSecret: []byte("s"), Grants: readGrants, Keys: []byte("{}"), Fixed: true})
	for _, bad := range []*AddIssuer{
		{URL: "https://b.example.com", Grants: readGrants},
		{URL: "https://b.example.com", ClientID: "c"},
		{URL: "https://b.example.com", ClientID: "c", Grants: []state.Grant{{Role: "root", Workspaces: []string{"*"}}}},
		{URL: "https://b.example.com", ClientID: "c", Grants: []state.Grant{{Role: RoleRead, Workspaces: []string{"{}"}}}},
		{URL: "https://b.example.com", ClientID: "c", Grants: []state.Grant{{Role: RoleRead}}},
	} {
		r.refused(CodeBadRequest, bad)
	}
	issuer := r.store.View().IssuerByURL(add.URL).ID
	login := func(expires int64) string {
		q := r.newToken(RoleRead, "", AllWorkspaces)
		q.Issuer, q.User, q.ExpiresAt = issuer, "ann", expires
		return r.ok(q).TokenID
	}
	staticToken := r.token(nil, RoleRead, "", AllWorkspaces)
	first := login(0)
	principal := TokenPrincipal(r.store.View().Token(first))
	if principal.Creator() != "user:ann" {
		t.Errorf("the login belongs to %s", principal.Creator())
	}
	r.ok(&RevokeToken{Token: first})
	second := login(0)
	if r.store.View().Token(first) != nil {
		t.Error("a revoked login still exists after the next login")
	}
	r.ok(&RemoveIssuer{URL: add.URL})
	r.ok(&RemoveIssuer{URL: add.URL})
	if v := r.store.View(); v.Token(second) != nil || v.Token(staticToken.Token) == nil {
		t.Error("removing the issuer deleted the wrong tokens")
	}
	q := r.newToken(RoleRead, "", AllWorkspaces)
	q.Issuer = issuer
	r.refused(CodeUnauthorized, q)
	r.refused(CodeUnauthorized, &Authenticated{By: Principal{Issuer: issuer, User: "ann", Role: RoleAdmin, Workspaces: []string{AllWorkspaces}}, Request: &CreateWorkspace{Project: "p", Name: "w"}})
}
