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
	// keptFor is how long the answer of a provider is used. Then the provider is asked again, so that keys which it has withdrawn end.
	keptFor = time.Hour
	// askedEvery is the shortest time between two requests to a provider. Without it, any client could cause requests by sending tokens with unknown
	// keys.
	askedEvery = 30 * time.Second
	// askTime is how long a provider may take to answer.
	askTime = 10 * time.Second
	// maxAnswer bounds an answer, in bytes.
	maxAnswer = 1 << 20
)

// Providers asks providers for their keys and addresses.
type Providers struct {
	ctx    context.Context
	client *http.Client

	mu      sync.Mutex // guards answers
	answers map[string]*answer
}

// answer is the answer of a provider. All fields but at may be read once done is closed.
type answer struct {
	at   time.Time
	done chan struct{}
	// about is nil for an issuer that publishes nothing but its keys.
	about *oidc.Provider
	keys  Keys
	err   error
	kept  bool // guarded by mu: the mesh has the keys
}

// failed tells whether the provider did not answer.
func (a *answer) failed() bool {
	select {
	case <-a.done:
		return a.err != nil
	default:
		return false
	}
}

// New makes a Providers that sends no more requests once ctx ends.
func New(ctx context.Context) *Providers {
	return &Providers{ctx: ctx, answers: map[string]*answer{}, client: &http.Client{
		Timeout: askTime, Transport: careful{http.DefaultTransport},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// careful sends no request over an unencrypted connection to another machine, and reads no endless answer. If a provider is out of order, it returns an
// error, so that this is not taken for an empty answer.
type careful struct{ http.RoundTripper }

func (c careful) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := CheckURL(r.URL.String()); err != nil {
		return nil, err
	}
	res, err := c.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if res.StatusCode >= http.StatusInternalServerError || res.StatusCode == http.StatusTooManyRequests {
		return nil, errors.Join(fmt.Errorf("%s answers %s", r.URL.Redacted(), res.Status), res.Body.Close())
	}
	res.Body = http.MaxBytesReader(nil, res.Body, maxAnswer)
	return res, nil
}

// CheckURL returns an error if the address of a provider cannot be used.
func CheckURL(text string) error {
	at, err := url.Parse(text)
	if err != nil || at.Host == "" || at.Scheme != "https" && at.Scheme != "http" || at.User != nil || at.Fragment != "" {
		return fmt.Errorf("%.200q is no address of a provider: write it as in https://login.example.com/realms/team", text)
	}
	if ip := net.ParseIP(at.Hostname()); at.Scheme == "http" && at.Hostname() != "localhost" && (ip == nil || !ip.IsLoopback()) {
		return fmt.Errorf("%.200q is not encrypted, so anybody on the way could change the keys: use https", text)
	}
	return nil
}

// Due tells whether it is time to ask a provider again.
func (p *Providers) Due(issuer string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.answers[issuer]
	return last == nil || time.Since(last.at) > keptFor
}

// Keys gives the present keys of an issuer. It is asked at most once in askedEvery.
func (p *Providers) Keys(ctx context.Context, issuer string) (Keys, error) {
	a, err := p.ask(ctx, issuer, askedEvery)
	if err != nil {
		return nil, err
	}
	return a.keys, a.err
}

// News is Keys, but gives none after Kept before the issuer is asked again: other nodes may know newer ones meanwhile.
func (p *Providers) News(ctx context.Context, issuer string) (Keys, error) {
	keys, err := p.Keys(ctx, issuer)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.answers[issuer].kept {
		return nil, nil
	}
	return keys, err
}

// Kept says that the mesh has the keys that the issuer has given last.
func (p *Providers) Kept(issuer string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if a := p.answers[issuer]; a != nil {
		a.kept = true
	}
}

func (p *Providers) ask(ctx context.Context, issuer string, every time.Duration) (*answer, error) {
	p.mu.Lock()
	a := p.answers[issuer]
	if a == nil || time.Since(a.at) > every || a.failed() && time.Since(a.at) > askedEvery {
		a = &answer{at: time.Now(), done: make(chan struct{})}
		p.answers[issuer] = a
		go p.fetch(issuer, a)
	}
	p.mu.Unlock()
	select {
	case <-a.done:
		return a, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%s has not answered yet", issuer)
	}
}

// fetch reads the addresses and the keys that an issuer publishes.
func (p *Providers) fetch(issuer string, a *answer) {
	defer close(a.done)
	ctx, cancel := context.WithTimeout(oidc.ClientContext(p.ctx, p.client), askTime)
	defer cancel()
	var places struct {
		Keys string `json:"jwks_uri"`
	}
	about, missing := oidc.NewProvider(ctx, issuer)
	var other *oidc.IssuerMismatchError
	var unanswered *url.Error
	switch {
	case missing == nil:
		if a.err = about.Claims(&places); a.err != nil {
			return
		}
		a.about = about
	case errors.As(missing, &other) && other.Discovered != "": // its tokens have that name
		a.err = fmt.Errorf("%s calls itself %s: use exactly that address", issuer, other.Discovered)
		return
	case errors.As(missing, &unanswered):
		a.err = fmt.Errorf("%s does not say where its keys are: %w", issuer, unanswered.Err)
		return
	default: // it publishes its keys at least, if it is an issuer
		places.Keys = strings.TrimSuffix(issuer, "/") + "/.well-known/jwks.json"
	}
	a.keys, a.err = p.read(ctx, places.Keys)
	if a.err != nil && missing != nil {
		text, _, _ := strings.Cut(strings.TrimPrefix(missing.Error(), "oidc: "), "\n")
		a.err = fmt.Errorf("%s does not say where its keys are: %.200s", issuer, text)
	}
}

func (p *Providers) read(ctx context.Context, from string) (Keys, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, from, nil)
	if err != nil {
		return nil, err
	}
	res, err := p.client.Do(r)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers %s", from, res.Status)
	}
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", from, err)
	}
	keys, err := ParseKeys(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", from, err)
	}
	return keys, nil
}

// Login is one person's way to a provider and back (authorization code with PKCE).
type Login struct {
	Issuer, ClientID, ClientSecret string
	// Return is the address to which the provider sends the browser back.
	Return string
	// Secret is known to the browser and the node alone. All that the provider has to repeat follows from it.
	Secret string
}

// Page gives the address at which the provider asks a person to log in.
func (p *Providers) Page(ctx context.Context, l Login) (string, error) {
	config, _, err := p.config(ctx, l)
	if err != nil {
		return "", err
	}
	return config.AuthCodeURL(l.State(), oauth2.S256ChallengeOption(l.derived("verifier")), oidc.Nonce(l.derived("nonce"))), nil
}

// Token gives the token that the provider has for a code with which the browser came back. Its signature is not checked yet. Some providers give groups
// and the like only on demand. These are in more, for the person whom the claim sub of more names.
func (p *Providers) Token(ctx context.Context, l Login, code string) (token string, more Claims, err error) {
	config, about, err := p.config(ctx, l)
	if err != nil {
		return "", nil, err
	}
	ctx = oidc.ClientContext(ctx, p.client)
	got, err := config.Exchange(ctx, code, oauth2.VerifierOption(l.derived("verifier")))
	var refused *oauth2.RetrieveError
	if errors.As(err, &refused) && refused.ErrorCode != "" {
		return "", nil, fmt.Errorf("%s refuses the login: %s %s", l.Issuer, refused.ErrorCode, refused.ErrorDescription)
	}
	if err != nil {
		return "", nil, fmt.Errorf("%s does not complete the login: %w", l.Issuer, err)
	}
	token, _ = got.Extra("id_token").(string)
	if token == "" {
		return "", nil, fmt.Errorf("%s does not say who logged in: its answer has no id_token", l.Issuer)
	}
	if about.UserInfoEndpoint() == "" {
		return token, nil, nil
	}
	user, err := about.UserInfo(ctx, oauth2.StaticTokenSource(got))
	if err == nil {
		err = user.Claims(&more)
	}
	if err != nil {
		return "", nil, fmt.Errorf("%s does not say more about who logged in: %w", l.Issuer, err)
	}
	return token, more, nil
}

func (p *Providers) config(ctx context.Context, l Login) (*oauth2.Config, *oidc.Provider, error) {
	a, err := p.ask(ctx, l.Issuer, keptFor)
	switch {
	case err != nil:
		return nil, nil, err
	case a.about == nil && a.err != nil:
		return nil, nil, a.err
	case a.about == nil:
		return nil, nil, fmt.Errorf("%s publishes no page for logins", l.Issuer)
	}
	scopes := []string{oidc.ScopeOpenID, "profile", "email"}
	var offers struct {
		Scopes []string `json:"scopes_supported"`
	}
	if err := a.about.Claims(&offers); err == nil && slices.Contains(offers.Scopes, "groups") {
		scopes = append(scopes, "groups")
	}
	return &oauth2.Config{ClientID: l.ClientID, ClientSecret: l.ClientSecret, Endpoint: a.about.Endpoint(), RedirectURL: l.Return, Scopes: scopes}, a.about, nil
}

// State is the text that the browser has to bring back.
func (l Login) State() string { return l.derived("state") }

// Answers tells whether a token was made for this login.
func (l Login) Answers(c Claims) bool { return c.Text("nonce") == l.derived("nonce") }

func (l Login) derived(use string) string {
	sum := sha256.Sum256([]byte(use + "\x00" + l.Secret))
	return hex.EncodeToString(sum[:])
}
