package auth

import (
	"encoding/hex"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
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

// TokenResponse identifies the token that was created or revoked.
type TokenResponse struct {
	TokenID string `codec:"ti,omitempty"`
}

var tokenNamePattern = regexp.MustCompile(`^[^\x00-\x1f\x7f]{0,100}$`)

// maxPatterns is the maximum number of patterns in a token.
const maxPatterns = 50

func (r *CreateToken) Decide(d *core.Decision) (TokenResponse, error) {
	if t := d.TokenByHash(r.Hash); t != nil {
		return TokenResponse{TokenID: t.ID}, nil
	}
	if err := r.check(d.Now); err != nil {
		return TokenResponse{}, err
	}
	if r.First {
		for t := range d.Tokens() {
			if d.LaunchByToken(t.ID) == nil {
				return TokenResponse{}, core.Refuse(core.CodeForbidden, "the mesh already has tokens")
			}
		}
	}
	if err := checkEscalation(d, r); err != nil {
		return TokenResponse{}, err
	}
	if r.Issuer != "" {
		if d.Issuer(r.Issuer) == nil {
			return TokenResponse{}, core.Refuse(core.CodeUnauthorized,
				"the mesh no longer accepts logins from this issuer")
		}
		deleteLogins(d, func(t *state.Token) bool { return !t.Valid(d.Now) })
	}
	t := &state.Token{ID: d.NewID("T", 6, func(id string) bool { return d.Token(id) != nil }), Name: r.Name, Hash: r.Hash, Role: r.Role,
		Project: r.Project, Workspaces: r.Workspaces, CreatedAt: d.Now, CreatedBy: d.Creator(), ExpiresAt: r.ExpiresAt, Issuer: r.Issuer, User: r.User}
	d.Put(t)
	return TokenResponse{TokenID: t.ID}, nil
}

func (r *CreateToken) check(now int64) error {
	invalid := func(field, format string, args ...any) error {
		e := core.Refuse(core.CodeBadRequest, format, args...)
		e.Details = map[string]string{field: "invalid"}
		return e
	}
	raw, err := hex.DecodeString(r.Hash)
	switch {
	case err != nil || len(raw) != 32 || strings.ToLower(r.Hash) != r.Hash:
		return invalid("hash", "a token must be specified as its SHA-256 hash in hex")
	case !tokenNamePattern.MatchString(r.Name):
		return invalid("name", "a token's name must have at most 100 characters and no control characters")
	case core.RolePermissions(r.Role) == nil:
		return invalid("role", unknownRoleMessage, r.Role)
	case core.Principal{Role: r.Role}.IsLink() && r.ExpiresAt == 0:
		return invalid("expiresAt", "a link needs an expiry time")
	case len(r.Workspaces) == 0 || len(r.Workspaces) > maxPatterns:
		return invalid("workspaces", "a token must have 1 to %d workspace patterns", maxPatterns)
	case r.ExpiresAt != 0 && r.ExpiresAt <= now:
		return invalid("expiresAt", "the token would already have expired")
	}
	for _, p := range r.Workspaces {
		if !ValidPattern(p) {
			return invalid("workspaces", "%q is not a valid workspace pattern: use NAME for one workspace, PREFIX/* for all under a prefix, or * for all", p)
		}
	}
	return nil
}

// checkEscalation refuses a token that would have more permissions or a longer lifetime than the
// token that requests it.
func checkEscalation(d *core.Decision, r *CreateToken) error {
	requester := d.Requester
	if requester == nil {
		return nil
	}
	for _, permission := range core.RolePermissions(r.Role) {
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
		e := core.Refuse(core.CodeForbidden, "%s will expire, and a token that it creates cannot outlive it", requester)
		e.Hint = "set an earlier expiry for the new token, or create it with a longer-lived token"
		return e
	}
	return nil
}

// RevokeToken revokes a token. It is idempotent.
type RevokeToken struct {
	Token string
}

func (r *RevokeToken) Decide(d *core.Decision) (TokenResponse, error) {
	old := d.Token(r.Token)
	if old == nil {
		return TokenResponse{}, core.Refuse(core.CodeNotFound, "token %q does not exist", r.Token)
	}
	if requester := d.Requester; requester != nil {
		if i := slices.IndexFunc(old.Workspaces, func(p string) bool { return !requester.CanAccess(old.Project, p) }); i >= 0 {
			return TokenResponse{}, requester.OutOfScope(old.Workspaces[i])
		}
	}
	if old.RevokedAt == 0 {
		t := *old
		t.RevokedAt = d.Now
		d.Put(&t)
	}
	return TokenResponse{TokenID: r.Token}, nil
}

// ValidPattern reports whether pattern is a valid workspace pattern for a Principal.
func ValidPattern(pattern string) bool {
	return pattern == query.AllWorkspaces || query.ValidWorkspace(strings.TrimSuffix(pattern, "/*"))
}

// unknownRoleMessage is the error message for a role that does not exist.
const unknownRoleMessage = "unknown role %q: use read, submit, worker, operate or admin, or desk:GROUP for workflows with share=\"GROUP\""
