package scheduler

import (
	"encoding/hex"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// CreateToken gives a person or a program access. The hash is that of a fresh random text, so a repeat is recognised by it.
type CreateToken struct {
	Name, Hash, Role string
	// Project and Workspaces as in Principal.
	Project    string
	Workspaces []string
	// ExpiresAt is a time in milliseconds, 0 for never.
	ExpiresAt int64
	// First refuses the request if there has ever been a token.
	First bool
	// Issuer and User are set for a person that has logged in with an issuer (state.Token). No client can ask for that.
	Issuer string `codec:",omitempty"`
	User   string `codec:",omitempty"`
}

var tokenName = regexp.MustCompile(`^[^\x00-\x1f\x7f]{0,100}$`)

// maxPatterns is how many patterns a token may have.
const maxPatterns = 50

func (r *CreateToken) decide(d *decision) (Answer, error) {
	if t := d.TokenByHash(r.Hash); t != nil {
		return Answer{TokenID: t.ID}, nil
	}
	if err := r.check(d.now); err != nil {
		return Answer{}, err
	}
	if r.First {
		for range d.Tokens() {
			return Answer{}, refuse(CodeForbidden, "the mesh has tokens already")
		}
	}
	if err := d.mayGive(r); err != nil {
		return Answer{}, err
	}
	if err := d.allowRole(r.Role); err != nil {
		return Answer{}, err
	}
	if r.Issuer != "" {
		if d.Issuer(r.Issuer) == nil {
			return Answer{}, refuse(CodeUnauthorized, "the mesh does not accept logins of this issuer any more")
		}
		d.forgetLogins(func(t *state.Token) bool { return !t.Valid(d.now) })
	}
	t := &state.Token{ID: d.newID("T", 6, func(id string) bool { return d.Token(id) != nil }), Name: r.Name, Hash: r.Hash, Role: r.Role,
		Project: r.Project, Workspaces: r.Workspaces, CreatedAt: d.now, CreatedBy: d.creator(), ExpiresAt: r.ExpiresAt, Issuer: r.Issuer, User: r.User}
	d.Put(t)
	return Answer{TokenID: t.ID}, nil
}

func (r *CreateToken) check(now int64) error {
	wrong := func(field, format string, args ...any) error {
		e := refuse(CodeBadRequest, format, args...)
		e.Details = map[string]string{field: "invalid"}
		return e
	}
	raw, err := hex.DecodeString(r.Hash)
	switch {
	case err != nil || len(raw) != 32 || strings.ToLower(r.Hash) != r.Hash:
		return wrong("hash", "a token is given by its SHA-256 in hex")
	case !tokenName.MatchString(r.Name):
		return wrong("name", "a token's name has at most 100 characters and no control characters")
	case allowed(r.Role) == nil:
		return wrong("role", noRole, r.Role)
	case Principal{Role: r.Role}.IsLink() && r.ExpiresAt == 0:
		return wrong("expiresAt", "a link needs an end")
	case len(r.Workspaces) == 0 || len(r.Workspaces) > maxPatterns:
		return wrong("workspaces", "a token is for 1 to %d patterns of workspaces", maxPatterns)
	case r.ExpiresAt != 0 && r.ExpiresAt <= now:
		return wrong("expiresAt", "the token would have expired already")
	}
	for _, p := range r.Workspaces {
		if !validPattern(p) {
			return wrong("workspaces", "%q is no pattern of workspaces: write NAME for one, PREFIX/* for those below a prefix, * for all", p)
		}
	}
	return nil
}

// mayGive refuses a token that could do more, or longer, than the one that asks for it.
func (d *decision) mayGive(r *CreateToken) error {
	by := d.by
	if by == nil {
		return nil
	}
	for _, need := range allowed(r.Role) {
		if err := by.Lacks(need); err != nil {
			return err
		}
	}
	for _, p := range r.Workspaces {
		if !by.Sees(r.Project, p) {
			return by.Outside(p)
		}
	}
	if t := d.Token(by.Token); t != nil && t.Issuer == "" && t.ExpiresAt != 0 && // a login ends so that the issuer is asked again
		(r.ExpiresAt == 0 || r.ExpiresAt > t.ExpiresAt) {
		e := refuse(CodeForbidden, "%s will expire, and a token that it creates cannot last longer", by)
		e.Hint = "give the new token an earlier end, or create it with a token that lasts longer"
		return e
	}
	return nil
}

// RevokeToken ends the access that a token gives. A repeat is harmless.
type RevokeToken struct {
	Token string
}

func (r *RevokeToken) decide(d *decision) (Answer, error) {
	old := d.Token(r.Token)
	if old == nil {
		return Answer{}, refuse(CodeNotFound, "token %q does not exist", r.Token)
	}
	if by := d.by; by != nil {
		if i := slices.IndexFunc(old.Workspaces, func(p string) bool { return !by.Sees(old.Project, p) }); i >= 0 {
			return Answer{}, by.Outside(old.Workspaces[i])
		}
	}
	if old.RevokedAt == 0 {
		t := *old
		t.RevokedAt = d.now
		d.Put(&t)
	}
	return Answer{TokenID: r.Token}, nil
}
