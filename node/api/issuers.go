package api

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
func (s *Server) authenticateOpenID(r *http.Request, token string) (principal core.Principal, err error) {
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	url := openid.UnverifiedIssuer(token)
	issuer, err := s.issuer(ctx, func(v *state.View) *state.Issuer { return v.IssuerByURL(url) })
	if err != nil {
		return principal, err
	}
	if issuer == nil {
		return principal, openIDError(fmt.Sprintf("this mesh does not accept tokens from issuer %s", fields.Quote(url)), "log in with another issuer, or ask an administrator to add this one: coflux issuers add")
	}
	claims, err := s.verifyClaims(ctx, issuer, token)
	if err != nil {
		return principal, err
	}
	host := s.verifiedHost(r)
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
	return principalFromClaims(issuer, claims)
}

// verifiedHost returns the host and port that the client requested, or "" if the host is not a name
// of this node. A client can send any name, including the name of an unrelated machine for which
// its token was issued.
func (s *Server) verifiedHost(r *http.Request) string {
	switch {
	case isForwarded(r): // the forwarding node has verified it
		return r.Header.Get(verifiedHostHeader)
	case s.isOwnHost(r):
		return r.Host
	}
	return ""
}

func openIDError(message, hint string) error {
	return &apitype.Error{Code: core.CodeUnauthorized, Message: message, Hint: hint}
}

// issuer looks up an issuer, which may have just been added on another node. It returns nil if
// there is none.
func (s *Server) issuer(ctx context.Context, find func(*state.View) *state.Issuer) (*state.Issuer, error) {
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

// verifyClaims verifies the issuer's signature on a token and returns its claims. An unknown key
// may be new and a known key may have been revoked, so the issuer's keys are refreshed
// periodically.
func (s *Server) verifyClaims(ctx context.Context, i *state.Issuer, token string) (claims openid.Claims, err error) {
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
		if isBehind(fetchErr) {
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
	if !i.StaticKeys && s.providers.NeedsRefresh(i.URL) {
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
func (s *Server) refreshKeys(ctx context.Context, i *state.Issuer) (openid.Keys, error) {
	keys, err := s.providers.UnstoredKeys(ctx, i.URL)
	if err != nil || keys == nil {
		return nil, err
	}
	if _, err := s.State.Decide(ctx, &auth.RenewIssuerKeys{Issuer: i.ID, Keys: keys}); err != nil {
		s.Logger.Warn("failed to save an issuer's keys for the other nodes", "issuer", i.URL, "error", err)
		return keys, nil
	}
	s.providers.MarkStored(i.URL)
	return keys, nil
}

// runInBackground runs do in a goroutine that no request waits for. Its context is cancelled when
// the server stops.
func (s *Server) runInBackground(do func(context.Context)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopCtx.Err() == nil {
		s.longRequests.Go(func() {
			ctx, cancel := context.WithTimeout(s.stopCtx, decideTimeout)
			defer cancel()
			do(ctx)
		})
	}
}

// principalFromClaims returns the principal for the claims of a verified token.
func principalFromClaims(i *state.Issuer, claims openid.Claims) (core.Principal, error) {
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

func (s *Server) issuers(w http.ResponseWriter, r *http.Request) ([]apitype.Issuer, error) {
	snap, err := s.read(w, r)
	if err != nil {
		return nil, err
	}
	doc := []apitype.Issuer{}
	for i := range snap.View.Issuers() {
		entry := apitype.Issuer{URL: i.URL, Audiences: append([]string{}, i.Audiences...), ClientID: apitype.OrNil(i.ClientID), Project: apitype.OrNil(i.Project), FixedKeys: i.StaticKeys, CreatedAt: i.CreatedAt / 1000}
		for _, g := range i.Grants {
			entry.Grants = append(entry.Grants, apitype.Grant(g))
		}
		doc = append(doc, entry)
	}
	slices.SortFunc(doc, func(a, b apitype.Issuer) int { return strings.Compare(a.URL, b.URL) })
	return doc, nil
}

// addIssuer adds an issuer. Unless the request supplies the keys, it fetches them from the
// provider, so that a wrong URL is detected immediately.
func (s *Server) addIssuer(w http.ResponseWriter, r *http.Request, req *apitype.AddIssuerRequest) error {
	q := &auth.AddIssuer{URL: req.URL, ClientID: req.ClientID, Audiences: req.Audiences}
	for _, g := range req.Grants {
		if len(g.Workspaces) == 0 {
			g.Workspaces = []string{core.AllWorkspaces}
		}
		q.Grants = append(q.Grants, state.Grant(g))
	}
	var err error
	if q.Project, err = s.namedProject(r); err != nil {
		return err
	}
	if err := openid.CheckURL(q.URL); err != nil {
		return invalid("url", "invalid", err.Error())
	}
	if q.Fixed = req.Keys != nil; q.Fixed {
		q.Keys, err = openid.ParseKeys(req.Keys)
	} else {
		q.Keys, err = s.providers.Keys(r.Context(), q.URL)
	}
	if err != nil {
		e := invalid("keys", "invalid", err.Error())
		e.Hint = "check the URL; if this node cannot reach the issuer, provide its keys in a file"
		return e
	}
	if req.ClientSecret != "" {
		q.ClientSecret = s.Secrets.Seal("", issuerSecret(q.URL), req.ClientSecret)
	}
	if err := s.changeIssuers(w, r, q); err != nil {
		return err
	}
	s.providers.MarkStored(q.URL)
	return nil
}

// issuerSecret returns the name under which an issuer's client secret is encrypted.
func issuerSecret(url string) string { return "issuer " + url }

func (s *Server) removeIssuer(w http.ResponseWriter, r *http.Request, req *apitype.RemoveIssuerRequest) error {
	q := &auth.RemoveIssuer{URL: req.URL}
	snap, err := s.read(w, r)
	if err != nil {
		return err
	}
	if snap.View.IssuerByURL(q.URL) == nil {
		e := notFound("issuer", q.URL)
		e.Hint = "'coflux issuers list' shows the existing issuers"
		return e
	}
	return s.changeIssuers(w, r, q)
}

func (s *Server) changeIssuers(w http.ResponseWriter, r *http.Request, q core.Request) error {
	if _, err := s.decideAsCaller(w, r, q); err != nil {
		return err
	}
	return s.waitApplied(r.Context(), w)
}
