package scheduler

import (
	"bytes"
	"reflect"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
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

// maxGrants is the maximum number of grants per issuer, and maxIssuers the maximum number of
// issuers.
const maxGrants, maxIssuers = 100, 20

func (r *AddIssuer) decide(d *decision) (Answer, error) {
	if err := r.check(); err != nil {
		return Answer{}, err
	}
	for _, g := range r.Grants {
		if err := d.allowRole(g.Role); err != nil {
			return Answer{}, err
		}
	}
	if old := d.IssuerByURL(r.URL); old != nil {
		if r.matches(old) {
			return Answer{}, nil
		}
		e := refuse(CodeBadRequest, "the mesh accepts tokens of %s already", r.URL)
		e.Hint, e.Details = "to change what its users may do, remove it first; they log in again afterwards", map[string]string{"url": "exists"}
		return Answer{}, e
	}
	if n := len(slices.Collect(d.Issuers())); n >= maxIssuers {
		return Answer{}, refuse(CodeBadRequest, "there are %d issuers already: remove one first", n)
	}
	d.Put(&state.Issuer{ID: d.newID("I", 6, func(id string) bool { return d.Issuer(id) != nil }), URL: r.URL, Project: r.Project, ClientID: r.ClientID,
		ClientSecret: r.ClientSecret, Audiences: r.Audiences, Grants: r.Grants, Keys: r.Keys, Fixed: r.Fixed, CreatedAt: d.now})
	return Answer{}, nil
}

// matches reports whether i is the issuer that r describes. Keys are compared only if a user
// supplied them, because a provider rotates its own keys.
func (r *AddIssuer) matches(i *state.Issuer) bool {
	return i.Project == r.Project && i.ClientID == r.ClientID && bytes.Equal(i.ClientSecret, r.ClientSecret) && slices.Equal(i.Audiences, r.Audiences) &&
		reflect.DeepEqual(i.Grants, r.Grants) && i.Fixed == r.Fixed && (!r.Fixed || bytes.Equal(i.Keys, r.Keys))
}

func (r *AddIssuer) check() error {
	invalid := func(field, format string, args ...any) error {
		e := refuse(CodeBadRequest, format, args...)
		e.Details = map[string]string{field: "invalid"}
		return e
	}
	switch {
	case len(r.Audiences) == 0 && r.ClientID == "":
		return invalid("audiences", "say which tokens are meant for this mesh: the audience for which the provider makes them, or the client id with which people log in on the page")
	case len(r.Audiences) > maxPatterns || slices.Contains(r.Audiences, ""):
		return invalid("audiences", "an issuer has at most %d audiences, and none of them is empty", maxPatterns)
	case len(r.Grants) == 0 || len(r.Grants) > maxGrants:
		return invalid("grants", "say what the users of the provider may do, with 1 to %d grants", maxGrants)
	}
	for _, g := range r.Grants {
		if allowed(g.Role) == nil || (Principal{Role: g.Role}).IsLink() {
			return invalid("grants", noRole, g.Role)
		}
		if len(g.Workspaces) == 0 || len(g.Workspaces) > maxPatterns {
			return invalid("grants", "a grant is for 1 to %d patterns of workspaces", maxPatterns)
		}
		for _, p := range g.Workspaces {
			if _, claimed := claimOf(p); !claimed && !validPattern(p) {
				return invalid("grants", "%q is no pattern of workspaces: write NAME for one, PREFIX/* for those below a prefix, * for all, {CLAIM} for those that a claim lists", p)
			}
		}
	}
	return nil
}

// claimOf returns the claim named by a workspace pattern of the form {CLAIM}, which lists the
// workspaces of a grant.
func claimOf(pattern string) (claim string, ok bool) {
	inner, begins := strings.CutPrefix(pattern, "{")
	claim, ends := strings.CutSuffix(inner, "}")
	return claim, begins && ends && claim != ""
}

// RemoveIssuer revokes the access of all users that an issuer has authenticated. It is idempotent.
type RemoveIssuer struct {
	URL string
}

func (r *RemoveIssuer) decide(d *decision) (Answer, error) {
	old := d.IssuerByURL(r.URL)
	if old == nil {
		return Answer{}, nil
	}
	d.deleteLogins(func(t *state.Token) bool { return t.Issuer == old.ID })
	d.Delete(old)
	return Answer{}, nil
}

// deleteLogins deletes the matching tokens of users who logged in through an issuer.
func (d *decision) deleteLogins(match func(*state.Token) bool) {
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

func (r *RenewIssuerKeys) decide(d *decision) (Answer, error) {
	old := d.Issuer(r.Issuer)
	if old == nil || old.Fixed || bytes.Equal(old.Keys, r.Keys) {
		return Answer{}, nil
	}
	i := *old
	i.Keys = r.Keys
	d.Put(&i)
	return Answer{}, nil
}

// PrincipalFromClaims returns the principal for a user authenticated by an issuer. claims returns
// the values of a claim and whether the claim is present.
func PrincipalFromClaims(i *state.Issuer, user, name string, claims func(string) (values []string, there bool)) (Principal, error) {
	p := Principal{Issuer: i.ID, User: user, Name: name, Project: i.Project}
	for _, g := range i.Grants {
		if values, _ := claims(g.Claim); g.Claim != "" && !slices.Contains(values, g.Value) {
			continue
		}
		fits := false
		for _, pattern := range g.Workspaces {
			claim, claimed := claimOf(pattern)
			if !claimed {
				p.Workspaces, fits = append(p.Workspaces, pattern), true
				continue
			}
			listed, present := claims(claim)
			p.Workspaces, fits = append(p.Workspaces, listed...), fits || present
		}
		if !fits {
			continue // the token lacks the claim; another grant may cover that case
		}
		if p.Workspaces = slices.DeleteFunc(p.Workspaces, func(w string) bool { return !validPattern(w) }); len(p.Workspaces) == 0 {
			break
		}
		p.Role = g.Role
		return p, nil
	}
	e := refuse(CodeForbidden, "%s is known to %s, but may do nothing here", p, i.URL)
	e.Hint = "an administrator of the mesh says with 'coflux issuers add --grant' who may do what"
	return Principal{}, e
}
