package scheduler

import (
	"encoding/hex"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// CreateToken creates an access token for a user or a program. Hash is the hash of a fresh random
// string, so it identifies duplicate requests.
type CreateToken struct {
	Name, Hash, Role string
	// Project and Workspaces are as in Principal.
	Project    string
	Workspaces []string
	// ExpiresAt is the expiry time in milliseconds, or 0 for never.
	ExpiresAt int64
	// First makes the request fail if the mesh has ever had a token.
	First bool
	// Issuer and User are set for a user who logged in through an issuer (see state.Token). Clients
	// cannot set them.
	Issuer string `codec:",omitempty"`
	User   string `codec:",omitempty"`
}

var tokenNamePattern = regexp.MustCompile(`^[^\x00-\x1f\x7f]{0,100}$`)

// maxPatterns is the maximum number of patterns in a token.
const maxPatterns = 50

func (r *CreateToken) decide(d *decision) (Response, error) {
	if t := d.TokenByHash(r.Hash); t != nil {
		return Response{TokenID: t.ID}, nil
	}
	if err := r.check(d.now); err != nil {
		return Response{}, err
	}
	if r.First {
		for t := range d.Tokens() {
			if d.LaunchByToken(t.ID) == nil {
				return Response{}, refuse(CodeForbidden, "the mesh already has tokens")
			}
		}
	}
	if err := d.checkEscalation(r); err != nil {
		return Response{}, err
	}
	if err := d.allowRole(r.Role); err != nil {
		return Response{}, err
	}
	if r.Issuer != "" {
		if d.Issuer(r.Issuer) == nil {
			return Response{}, refuse(CodeUnauthorized, "the mesh no longer accepts logins from this issuer")
		}
		d.deleteLogins(func(t *state.Token) bool { return !t.Valid(d.now) })
	}
	t := &state.Token{ID: d.newID("T", 6, func(id string) bool { return d.Token(id) != nil }), Name: r.Name, Hash: r.Hash, Role: r.Role,
		Project: r.Project, Workspaces: r.Workspaces, CreatedAt: d.now, CreatedBy: d.creator(), ExpiresAt: r.ExpiresAt, Issuer: r.Issuer, User: r.User}
	d.Put(t)
	return Response{TokenID: t.ID}, nil
}

func (r *CreateToken) check(now int64) error {
	invalid := func(field, format string, args ...any) error {
		e := refuse(CodeBadRequest, format, args...)
		e.Details = map[string]string{field: "invalid"}
		return e
	}
	raw, err := hex.DecodeString(r.Hash)
	switch {
	case err != nil || len(raw) != 32 || strings.ToLower(r.Hash) != r.Hash:
		return invalid("hash", "a token must be specified as its SHA-256 hash in hex")
	case !tokenNamePattern.MatchString(r.Name):
		return invalid("name", "a token's name must have at most 100 characters and no control characters")
	case rolePermissions(r.Role) == nil:
		return invalid("role", unknownRoleMessage, r.Role)
	case Principal{Role: r.Role}.IsLink() && r.ExpiresAt == 0:
		return invalid("expiresAt", "a link needs an expiry time")
	case len(r.Workspaces) == 0 || len(r.Workspaces) > maxPatterns:
		return invalid("workspaces", "a token must have 1 to %d workspace patterns", maxPatterns)
	case r.ExpiresAt != 0 && r.ExpiresAt <= now:
		return invalid("expiresAt", "the token would already have expired")
	}
	for _, p := range r.Workspaces {
		if !validPattern(p) {
			return invalid("workspaces", "%q is not a valid workspace pattern: use NAME for one workspace, PREFIX/* for all under a prefix, or * for all", p)
		}
	}
	return nil
}

// checkEscalation refuses a token that would have more permissions or a longer lifetime than the
// token that requests it.
func (d *decision) checkEscalation(r *CreateToken) error {
	requester := d.requester
	if requester == nil {
		return nil
	}
	for _, permission := range rolePermissions(r.Role) {
		if err := requester.CheckRole(permission); err != nil {
			return err
		}
	}
	for _, p := range r.Workspaces {
		if !requester.CanAccess(r.Project, p) {
			return requester.OutOfScope(p)
		}
	}
	if t := d.Token(requester.Token); t != nil && t.Issuer == "" && t.ExpiresAt != 0 && // a login expires so that the issuer is consulted again
		(r.ExpiresAt == 0 || r.ExpiresAt > t.ExpiresAt) {
		e := refuse(CodeForbidden, "%s will expire, and a token that it creates cannot outlive it", requester)
		e.Hint = "set an earlier expiry for the new token, or create it with a longer-lived token"
		return e
	}
	return nil
}

// RevokeToken revokes a token. It is idempotent.
type RevokeToken struct {
	Token string
}

func (r *RevokeToken) decide(d *decision) (Response, error) {
	old := d.Token(r.Token)
	if old == nil {
		return Response{}, refuse(CodeNotFound, "token %q does not exist", r.Token)
	}
	if requester := d.requester; requester != nil {
		if i := slices.IndexFunc(old.Workspaces, func(p string) bool { return !requester.CanAccess(old.Project, p) }); i >= 0 {
			return Response{}, requester.OutOfScope(old.Workspaces[i])
		}
	}
	if old.RevokedAt == 0 {
		t := *old
		t.RevokedAt = d.now
		d.Put(&t)
	}
	return Response{TokenID: r.Token}, nil
}
