package base

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/openid"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// authenticateOpenID returns the principal identified by a token from an OpenID provider.
func (s *Service) authenticateOpenID(r *http.Request, token string) (principal core.Principal, err error) {
	ctx, cancel := context.WithTimeout(r.Context(), ReadTimeout)
	defer cancel()
	url := openid.UnverifiedIssuer(token)
	issuer, err := s.Issuer(ctx, func(v *state.View) *state.Issuer { return v.IssuerByURL(url) })
	if err != nil {
		return principal, err
	}
	if issuer == nil {
		return principal, openIDError(fmt.Sprintf("this mesh does not accept tokens from issuer %s", fields.Quote(url)), "log in with another issuer, or ask an administrator to add this one: coflux issuers add")
	}
	claims, err := s.VerifyClaims(ctx, issuer, token)
	if err != nil {
		return principal, err
	}
	host := s.VerifiedHost(r)
	audiences, _ := claims.Values("aud")
	matches := func(audience string) bool {
		if host == "" && strings.Contains(audience, "{host}") {
			return false
		}
		return slices.Contains(audiences, strings.ReplaceAll(audience, "{host}", host))
	}
	if !slices.ContainsFunc(issuer.Audiences, matches) {
		hint := "request a token from the issuer with an audience that 'coflux issuers list' shows"
		if host == "" {
			hint += "; {host} in an audience matches only the node's own names, and --allow-host adds another name"
		}
		return principal, openIDError(fmt.Sprintf("the token is intended for %s, not for this mesh", fields.Quote(strings.Join(audiences, ", "))), hint)
	}
	return PrincipalFromClaims(issuer, claims)
}

func openIDError(message, hint string) error {
	return &apitype.Error{Code: core.CodeUnauthorized, Message: message, Hint: hint}
}

// Issuer looks up an issuer, which may have just been added on another node. It returns nil if
// there is none.
func (s *Service) Issuer(ctx context.Context, find func(*state.View) *state.Issuer) (*state.Issuer, error) {
	for _, stale := range []bool{true, false} {
		snap, err := s.State.Read(ctx, stale)
		if err != nil {
			return nil, err
		}
		if i := find(snap.View); i != nil {
			return i, nil
		}
	}
	return nil, nil
}

// VerifyClaims verifies the issuer's signature on a token and returns its claims. An unknown key
// may be new and a known key may have been revoked, so the issuer's keys are refreshed
// periodically.
func (s *Service) VerifyClaims(ctx context.Context, i *state.Issuer, token string) (claims openid.Claims, err error) {
	sources := []func() (openid.Keys, error){
		func() (openid.Keys, error) { return i.Keys, nil },
		func() (openid.Keys, error) {
			snap, err := s.State.Read(ctx, false) // another node may have fetched the keys
			if err != nil || snap.View.Issuer(i.ID) == nil {
				return nil, err
			}
			return snap.View.Issuer(i.ID).Keys, nil
		},
		func() (openid.Keys, error) { return s.refreshKeys(ctx, i) },
	}
	if i.StaticKeys {
		sources = sources[:1]
	}
	for _, source := range sources {
		keys, fetchErr := source()
		if IsBehind(fetchErr) {
			return nil, fetchErr
		}
		if fetchErr != nil {
			return nil, &apitype.Error{Code: core.CodeUnavailable, Message: "the token cannot be verified: " + fetchErr.Error(), Hint: "try again when this node can reach the issuer, or use another node"}
		}
		if claims, err = keys.Verify(ctx, i.URL, token); !errors.Is(err, openid.ErrUnknownKey) {
			break
		}
	}
	if err != nil {
		return nil, openIDError("the token from issuer "+fields.Quote(i.URL)+" is invalid: "+err.Error(), "get a new token")
	}
	if !i.StaticKeys && s.Providers.NeedsRefresh(i.URL) {
		s.runInBackground(func(ctx context.Context) {
			if _, err := s.refreshKeys(ctx, i); err != nil {
				s.Logger.Warn("failed to fetch an issuer's keys; keeping the old ones", "error", err)
			}
		})
	}
	return claims, nil
}

// refreshKeys fetches an issuer's keys, unless they were fetched very recently, and stores them for
// all nodes.
func (s *Service) refreshKeys(ctx context.Context, i *state.Issuer) (openid.Keys, error) {
	keys, err := s.Providers.UnstoredKeys(ctx, i.URL)
	if err != nil || keys == nil {
		return nil, err
	}
	if _, err := s.State.Decide(ctx, &auth.RenewIssuerKeys{Issuer: i.ID, Keys: keys}); err != nil {
		s.Logger.Warn("failed to save an issuer's keys for the other nodes", "issuer", i.URL, "error", err)
		return keys, nil
	}
	s.Providers.MarkStored(i.URL)
	return keys, nil
}

// runInBackground runs do in a goroutine that no request waits for. Its context is cancelled when
// the server stops.
func (s *Service) runInBackground(do func(context.Context)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopCtx.Err() == nil {
		s.longRequests.Go(func() {
			ctx, cancel := context.WithTimeout(s.stopCtx, DecideTimeout)
			defer cancel()
			do(ctx)
		})
	}
}

// PrincipalFromClaims returns the principal for the claims of a verified token.
func PrincipalFromClaims(i *state.Issuer, claims openid.Claims) (core.Principal, error) {
	user := claims.Value("sub")
	if !fields.PlainText.MatchString(user) {
		return core.Principal{}, openIDError("the token does not identify its user: its sub claim is missing or invalid", "the issuer must set the sub claim")
	}
	name := claims.Value("email")
	if !fields.PlainText.MatchString(name) || len(name) > fields.MaxName {
		name = user[:min(len(user), fields.MaxName)]
	}
	principal, err := auth.PrincipalFromClaims(i, user, strings.ToValidUTF8(name, ""), claims.Values)
	principal.ExpiresAt = claims.Expires().UnixMilli()
	return principal, err
}
