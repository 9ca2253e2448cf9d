package auth

import (
	"bytes"
	"reflect"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// AddIssuer makes the mesh accept the tokens of an OpenID provider. It is idempotent.
type AddIssuer struct {
	URL, Project, ClientID string
	Audiences              []string
	ClientSecret           []byte
	Grants                 []state.Grant
	Keys                   []byte
	Fixed                  bool
}

// maxGrants is the maximum number of grants per issuer, and MaxIssuers the maximum number of
// issuers.
const maxGrants, MaxIssuers = 100, 20

func (r *AddIssuer) Decide(d *core.Decision) (core.NoResponse, error) {
	if err := r.check(); err != nil {
		return core.NoResponse{}, err
	}
	if old := d.IssuerByURL(r.URL); old != nil {
		if r.matches(old) {
			return core.NoResponse{}, nil
		}
		e := core.Refuse(core.CodeBadRequest, "the mesh already accepts tokens from %s", r.URL)
		e.Hint, e.Details = "to change its users' permissions, remove it first; they will have to log in again", map[string]string{"url": "exists"}
		return core.NoResponse{}, e
	}
	if n := len(slices.Collect(d.Issuers())); n >= MaxIssuers {
		return core.NoResponse{}, core.Refuse(core.CodeBadRequest, "the mesh already has %d issuers: remove one first",
			n)
	}
	d.Put(&state.Issuer{ID: d.NewID("I", 6, func(id string) bool { return d.Issuer(id) != nil }), URL: r.URL, Project: r.Project, ClientID: r.ClientID,
		ClientSecret: r.ClientSecret, Audiences: r.Audiences, Grants: r.Grants, Keys: r.Keys, StaticKeys: r.Fixed, CreatedAt: d.Now})
	return core.NoResponse{}, nil
}

// matches reports whether i is the issuer that r describes. Keys are compared only if a user
// supplied them, because a provider rotates its own keys.
func (r *AddIssuer) matches(i *state.Issuer) bool {
	return i.Project == r.Project && i.ClientID == r.ClientID && bytes.Equal(i.ClientSecret, r.ClientSecret) && slices.Equal(i.Audiences, r.Audiences) &&
		reflect.DeepEqual(i.Grants, r.Grants) && i.StaticKeys == r.Fixed && (!r.Fixed || bytes.Equal(i.Keys, r.Keys))
}

func (r *AddIssuer) check() error {
	invalid := func(field, format string, args ...any) error {
		e := core.Refuse(core.CodeBadRequest, format, args...)
		e.Details = map[string]string{field: "invalid"}
		return e
	}
	switch {
	case len(r.Audiences) == 0 && r.ClientID == "":
		return invalid("audiences", "specify which tokens are intended for this mesh: the audience that the provider issues them for, or the client ID that users log in to the web UI with")
	case len(r.Audiences) > maxPatterns || slices.Contains(r.Audiences, ""):
		return invalid("audiences", "an issuer can have at most %d audiences, and none may be empty", maxPatterns)
	case len(r.Grants) == 0 || len(r.Grants) > maxGrants:
		return invalid("grants", "specify the permissions of the provider's users with 1 to %d grants", maxGrants)
	}
	for _, g := range r.Grants {
		if core.RolePermissions(g.Role) == nil || (core.Principal{Role: g.Role}).IsLink() {
			return invalid("grants", unknownRoleMessage, g.Role)
		}
		if len(g.Workspaces) == 0 || len(g.Workspaces) > maxPatterns {
			return invalid("grants", "a grant must have 1 to %d workspace patterns", maxPatterns)
		}
		for _, p := range g.Workspaces {
			if _, isClaim := parseClaimPattern(p); !isClaim && !ValidPattern(p) {
				return invalid("grants", "%q is not a valid workspace pattern: use NAME for one workspace, PREFIX/* for all under a prefix, * for all, or {CLAIM} for the workspaces listed in a claim", p)
			}
		}
	}
	return nil
}

// parseClaimPattern returns the claim named by a workspace pattern of the form {CLAIM}. The claim
// lists the workspaces of a grant.
func parseClaimPattern(pattern string) (claim string, ok bool) {
	inner, hasOpen := strings.CutPrefix(pattern, "{")
	claim, hasClose := strings.CutSuffix(inner, "}")
	return claim, hasOpen && hasClose && claim != ""
}

// RemoveIssuer revokes the access of all users that an issuer has authenticated. It is idempotent.
type RemoveIssuer struct {
	URL string
}

func (r *RemoveIssuer) Decide(d *core.Decision) (core.NoResponse, error) {
	old := d.IssuerByURL(r.URL)
	if old == nil {
		return core.NoResponse{}, nil
	}
	deleteLogins(d, func(t *state.Token) bool { return t.Issuer == old.ID })
	d.Delete(old)
	return core.NoResponse{}, nil
}

// deleteLogins deletes the matching tokens of users who logged in through an issuer.
func deleteLogins(d *core.Decision, match func(*state.Token) bool) {
	for t := range d.Tokens() {
		if t.Issuer != "" && match(t) {
			d.Delete(t)
		}
	}
}

// RenewIssuerKeys stores an issuer's current keys, so that all nodes have them even when the issuer
// is unreachable.
type RenewIssuerKeys struct {
	Issuer string
	Keys   []byte
}

func (r *RenewIssuerKeys) Decide(d *core.Decision) (core.NoResponse, error) {
	old := d.Issuer(r.Issuer)
	if old == nil || old.StaticKeys || bytes.Equal(old.Keys, r.Keys) {
		return core.NoResponse{}, nil
	}
	i := *old
	i.Keys = r.Keys
	d.Put(&i)
	return core.NoResponse{}, nil
}

// PrincipalFromClaims returns the principal for a user authenticated by an issuer. claims returns
// the values of a claim and whether the claim is present.
func PrincipalFromClaims(i *state.Issuer, user, name string, claims func(string) (values []string, present bool)) (core.Principal, error) {
	p := core.Principal{Issuer: i.ID, User: user, Name: name, Project: i.Project}
	for _, g := range i.Grants {
		values, _ := claims(g.Claim)
		if g.Claim != "" && !slices.Contains(values, g.Value) && !isWithheld(g.Claim, claims) {
			continue
		}
		for _, claim := range grantClaims(g) { // a later grant may give more than this one would
			if isWithheld(claim, claims) {
				return core.Principal{}, withheldClaimError(p, i, claim)
			}
		}
		matched := false
		for _, pattern := range g.Workspaces {
			claim, isClaim := parseClaimPattern(pattern)
			if !isClaim {
				p.Workspaces, matched = append(p.Workspaces, pattern), true
				continue
			}
			listed, present := claims(claim)
			p.Workspaces, matched = append(p.Workspaces, listed...), matched || present
		}
		if !matched {
			continue // the token lacks the claim; another grant may cover that case
		}
		if p.Workspaces = slices.DeleteFunc(p.Workspaces, func(w string) bool { return !ValidPattern(w) }); len(p.Workspaces) == 0 {
			break
		}
		p.Role = g.Role
		return p, nil
	}
	e := core.Refuse(core.CodeForbidden, "%s is authenticated by %s, but has no permissions here", p, i.URL)
	e.Message += describeClaims(i, claims)
	e.Hint = "a mesh administrator can grant permissions with 'coflux issuers add --grant'"
	return core.Principal{}, e
}
