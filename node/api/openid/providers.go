package openid

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

const (
	// cacheTTL is how long a provider's response is cached. The provider is then queried again, so
	// that revoked keys expire.
	cacheTTL = time.Hour
	// minFetchInterval is the minimum time between two requests to a provider. Without it, any
	// client could trigger requests by sending tokens with unknown keys.
	minFetchInterval = 30 * time.Second
	// fetchTimeout is the timeout for a request to a provider.
	fetchTimeout = 10 * time.Second
	// maxResponseSize is the maximum size of a response, in bytes.
	maxResponseSize = 1 << 20
)

// Providers fetches and caches the keys and endpoints of providers.
type Providers struct {
	ctx    context.Context
	client *http.Client

	mu    sync.Mutex // guards cache
	cache map[string]*discovery
}

// discovery is the result of querying a provider. All fields except fetchedAt may be read only
// after done is closed.
type discovery struct {
	fetchedAt time.Time
	done      chan struct{}
	// provider is nil for an issuer that publishes only its keys.
	provider *oidc.Provider
	keys     Keys
	err      error
	stored   bool // guarded by mu; whether the mesh has stored the keys
}

// failed reports whether the query has finished with an error.
func (d *discovery) failed() bool {
	select {
	case <-d.done:
		return d.err != nil
	default:
		return false
	}
}

// New returns a Providers that stops sending requests once ctx is done.
func New(ctx context.Context) *Providers {
	return &Providers{ctx: ctx, cache: map[string]*discovery{}, client: &http.Client{
		Timeout: fetchTimeout, Transport: safeTransport{http.DefaultTransport},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// safeTransport refuses unencrypted requests to other machines and limits the size of responses. It
// returns an error if a provider is unavailable, so that this is not mistaken for an empty
// response.
type safeTransport struct{ http.RoundTripper }

func (t safeTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := CheckURL(r.URL.String()); err != nil {
		return nil, err
	}
	res, err := t.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if res.StatusCode >= http.StatusInternalServerError || res.StatusCode == http.StatusTooManyRequests {
		return nil, errors.Join(fmt.Errorf("%s returned %s", r.URL.Redacted(), res.Status), res.Body.Close())
	}
	res.Body = http.MaxBytesReader(nil, res.Body, maxResponseSize)
	return res, nil
}

// CheckURL returns an error if a provider's URL is invalid or insecure.
func CheckURL(rawURL string) error {
	parsed, err := url.Parse(rawURL)
	if err != nil || parsed.Host == "" || parsed.Scheme != "https" && parsed.Scheme != "http" || parsed.User != nil || parsed.Fragment != "" {
		return fmt.Errorf("%.200q is not a valid provider URL: use the form https://login.example.com/realms/team", rawURL)
	}
	if ip := net.ParseIP(parsed.Hostname()); parsed.Scheme == "http" && parsed.Hostname() != "localhost" && (ip == nil || !ip.IsLoopback()) {
		return fmt.Errorf("%.200q is not encrypted, so the keys could be changed in transit: use https", rawURL)
	}
	return nil
}

// NeedsRefresh reports whether it is time to query a provider again.
func (p *Providers) NeedsRefresh(issuer string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.cache[issuer]
	return last == nil || time.Since(last.fetchedAt) > cacheTTL
}

// Keys returns an issuer's current keys. It queries the issuer at most once per minFetchInterval.
func (p *Providers) Keys(ctx context.Context, issuer string) (Keys, error) {
	d, err := p.discover(ctx, issuer, minFetchInterval)
	if err != nil {
		return nil, err
	}
	return d.keys, d.err
}

// UnstoredKeys is like Keys, but after MarkStored it returns no keys until the issuer is queried
// again, because other nodes may have newer ones by then.
func (p *Providers) UnstoredKeys(ctx context.Context, issuer string) (Keys, error) {
	keys, err := p.Keys(ctx, issuer)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cache[issuer].stored {
		return nil, nil
	}
	return keys, err
}

// MarkStored records that the mesh has stored the keys last fetched from the issuer.
func (p *Providers) MarkStored(issuer string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if d := p.cache[issuer]; d != nil {
		d.stored = true
	}
}

func (p *Providers) discover(ctx context.Context, issuer string, maxAge time.Duration) (*discovery, error) {
	p.mu.Lock()
	d := p.cache[issuer]
	if d == nil || time.Since(d.fetchedAt) > maxAge || d.failed() && time.Since(d.fetchedAt) > minFetchInterval {
		d = &discovery{fetchedAt: time.Now(), done: make(chan struct{})}
		p.cache[issuer] = d
		go p.fetch(issuer, d)
	}
	p.mu.Unlock()
	select {
	case <-d.done:
		return d, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%s has not responded yet", issuer)
	}
}

// fetch reads the endpoints and keys that an issuer publishes.
func (p *Providers) fetch(issuer string, d *discovery) {
	defer close(d.done)
	ctx, cancel := context.WithTimeout(oidc.ClientContext(p.ctx, p.client), fetchTimeout)
	defer cancel()
	var endpoints struct {
		Keys string `json:"jwks_uri"`
	}
	provider, discoveryErr := oidc.NewProvider(ctx, issuer)
	var mismatch *oidc.IssuerMismatchError
	var urlErr *url.Error
	switch {
	case discoveryErr == nil:
		if d.err = provider.Claims(&endpoints); d.err != nil {
			return
		}
		d.provider = provider
	case errors.As(discoveryErr, &mismatch) && mismatch.Discovered != "": // its tokens use the discovered URL as their issuer
		d.err = fmt.Errorf("%s identifies itself as %s: use exactly that URL", issuer, mismatch.Discovered)
		return
	case errors.As(discoveryErr, &urlErr):
		d.err = fmt.Errorf("%s did not report the location of its keys: %w", issuer, urlErr.Err)
		return
	default: // without a discovery document, an issuer still publishes its keys
		endpoints.Keys = strings.TrimSuffix(issuer, "/") + "/.well-known/jwks.json"
	}
	d.keys, d.err = p.fetchKeys(ctx, endpoints.Keys)
	if d.err != nil && discoveryErr != nil {
		message, _, _ := strings.Cut(strings.TrimPrefix(discoveryErr.Error(), "oidc: "), "\n")
		d.err = fmt.Errorf("%s did not report the location of its keys: %.200s", issuer, message)
	}
}

func (p *Providers) fetchKeys(ctx context.Context, keysURL string) (Keys, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, keysURL, nil)
	if err != nil {
		return nil, err
	}
	res, err := p.client.Do(r)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned %s", keysURL, res.Status)
	}
	body, err := io.ReadAll(res.Body)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", keysURL, err)
	}
	keys, err := ParseKeys(body)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", keysURL, err)
	}
	return keys, nil
}

// Login is one user's login at a provider (authorization code flow with PKCE).
type Login struct {
	Issuer, ClientID, ClientSecret string
	// RedirectURL is the URL to which the provider redirects the browser.
	RedirectURL string
	// Secret is shared only by the browser and the node. All values that the provider must echo are
	// derived from it.
	Secret string
	// NeedsGroups requests the scope "groups" if the provider has it. Keycloak lists the scopes of all
	// its clients, and refuses a login that requests one of another client.
	NeedsGroups bool
}

// AuthURL returns the URL of the provider's login page.
func (p *Providers) AuthURL(ctx context.Context, l Login) (string, error) {
	config, _, err := p.config(ctx, l)
	if err != nil {
		return "", err
	}
	return config.AuthCodeURL(l.State(), oauth2.S256ChallengeOption(l.derive("verifier")), oidc.Nonce(l.derive("nonce"))), nil
}

// Token exchanges the authorization code that the browser returned for an ID token. The token's
// signature is not verified yet. Some providers return groups and similar claims only from the
// UserInfo endpoint. These are returned in userClaims, and describe the user named by its sub
// claim.
func (p *Providers) Token(ctx context.Context, l Login, code string) (token string, userClaims Claims, err error) {
	config, provider, err := p.config(ctx, l)
	if err != nil {
		return "", nil, err
	}
	ctx = oidc.ClientContext(ctx, p.client)
	oauthToken, err := config.Exchange(ctx, code, oauth2.VerifierOption(l.derive("verifier")))
	var retrieveErr *oauth2.RetrieveError
	if errors.As(err, &retrieveErr) && retrieveErr.ErrorCode != "" {
		return "", nil, fmt.Errorf("%s refused the login: %s %s", l.Issuer, retrieveErr.ErrorCode, retrieveErr.ErrorDescription)
	}
	if err != nil {
		return "", nil, fmt.Errorf("%s did not complete the login: %w", l.Issuer, err)
	}
	token, _ = oauthToken.Extra("id_token").(string)
	if token == "" {
		return "", nil, fmt.Errorf("%s did not identify the user: its response has no id_token", l.Issuer)
	}
	if provider.UserInfoEndpoint() == "" {
		return token, nil, nil
	}
	user, err := provider.UserInfo(ctx, oauth2.StaticTokenSource(oauthToken))
	if err == nil {
		err = user.Claims(&userClaims)
	}
	if err != nil {
		return "", nil, fmt.Errorf("%s did not return the user's details: %w", l.Issuer, err)
	}
	return token, userClaims, nil
}

func (p *Providers) config(ctx context.Context, l Login) (*oauth2.Config, *oidc.Provider, error) {
	d, err := p.discover(ctx, l.Issuer, cacheTTL)
	switch {
	case err != nil:
		return nil, nil, err
	case d.provider == nil && d.err != nil:
		return nil, nil, d.err
	case d.provider == nil:
		return nil, nil, fmt.Errorf("%s does not publish a login page", l.Issuer)
	}
	scopes := []string{oidc.ScopeOpenID, "profile", "email"}
	var metadata struct {
		Scopes []string `json:"scopes_supported"`
	}
	if err := d.provider.Claims(&metadata); err == nil && l.NeedsGroups && slices.Contains(metadata.Scopes, "groups") {
		scopes = append(scopes, "groups")
	}
	return &oauth2.Config{ClientID: l.ClientID, ClientSecret: l.ClientSecret, Endpoint: d.provider.Endpoint(), RedirectURL: l.RedirectURL, Scopes: scopes}, d.provider, nil
}

// State returns the state parameter that the browser must return.
func (l Login) State() string { return l.derive("state") }

// MatchesNonce reports whether a token was issued for this login.
func (l Login) MatchesNonce(c Claims) bool { return c.Value("nonce") == l.derive("nonce") }

func (l Login) derive(purpose string) string {
	sum := sha256.Sum256([]byte(purpose + "\x00" + l.Secret))
	return hex.EncodeToString(sum[:])
}
