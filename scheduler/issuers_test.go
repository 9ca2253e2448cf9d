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
	everybody := []state.Grant{{Role: RoleRead, Workspaces: []string{Everywhere}}}
	add := &AddIssuer{URL: "https://a.example.com", ClientID: "c", ClientSecret: []byte("s"), Grants: everybody}
	r.ok(add)
	r.ok(add)
	other := &AddIssuer{URL: add.URL, ClientID: "c", ClientSecret: []byte("s"), Grants: []state.Grant{{Role: RoleAdmin, Workspaces: []string{Everywhere}}}}
	r.refused(CodeBadRequest, other)
	r.refused(CodeBadRequest, &AddIssuer{URL: add.URL, Project: "p", ClientID: "c", ClientSecret: []byte("s"), Grants: everybody})
	r.refused(CodeBadRequest, &AddIssuer{URL: add.URL, ClientID: "c", ClientSecret: []byte("s"), Grants: everybody, Keys: []byte("{}"), Fixed: true})
	for _, bad := range []*AddIssuer{
		{URL: "https://b.example.com", Grants: everybody},
		{URL: "https://b.example.com", ClientID: "c"},
		{URL: "https://b.example.com", ClientID: "c", Grants: []state.Grant{{Role: "root", Workspaces: []string{"*"}}}},
		{URL: "https://b.example.com", ClientID: "c", Grants: []state.Grant{{Role: RoleRead, Workspaces: []string{"{}"}}}},
		{URL: "https://b.example.com", ClientID: "c", Grants: []state.Grant{{Role: RoleRead}}},
	} {
		r.refused(CodeBadRequest, bad)
	}
	issuer := r.store.View().IssuerByURL(add.URL).ID
	login := func(expires int64) string {
		q := r.newToken(RoleRead, "", Everywhere)
		q.Issuer, q.User, q.ExpiresAt = issuer, "ann", expires
		return r.ok(q).TokenID
	}
	byHand := r.token(nil, RoleRead, "", Everywhere)
	first := login(0)
	by := Holder(r.store.View().Token(first))
	if by.Creator() != "user:ann" {
		t.Errorf("the login belongs to %s", by.Creator())
	}
	r.ok(&RevokeToken{Token: first})
	second := login(0)
	if r.store.View().Token(first) != nil {
		t.Error("a login that has ended is still there after the next one")
	}
	r.ok(&RemoveIssuer{URL: add.URL})
	r.ok(&RemoveIssuer{URL: add.URL})
	if v := r.store.View(); v.Token(second) != nil || v.Token(byHand.Token) == nil {
		t.Error("the wrong tokens have ended with the issuer")
	}
	q := r.newToken(RoleRead, "", Everywhere)
	q.Issuer = issuer
	r.refused(CodeUnauthorized, q)
	r.refused(CodeUnauthorized, &Asked{Principal{Issuer: issuer, User: "ann", Role: RoleAdmin, Workspaces: []string{Everywhere}}, &CreateWorkspace{Project: "p", Name: "w"}})
}
