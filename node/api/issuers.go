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
	"github.com/coflux-mesh/coflux/scheduler"
)

// vouched gives the principal that the token of an OpenID provider names.
func (s *Server) vouched(r *http.Request, text string) (by scheduler.Principal, err error) {
	ctx, cancel := context.WithTimeout(r.Context(), readTime)
	defer cancel()
	url := openid.IssuerOf(text)
	issuer, err := s.issuer(ctx, func(v *state.View) *state.Issuer { return v.IssuerByURL(url) })
	if err != nil {
		return by, err
	}
	if issuer == nil {
		return by, unvouched(fmt.Sprintf("this mesh does not accept tokens of the issuer %s", fields.Quote(url)), "log in with another one, or have an administrator add the issuer: coflux issuers add")
	}
	claims, err := s.claims(ctx, issuer, text)
	if err != nil {
		return by, err
	}
	host := s.calledAs(r)
	meant, _ := claims.Texts("aud")
	fits := func(audience string) bool {
		if host == "" && strings.Contains(audience, "{host}") {
			return false
		}
		return slices.Contains(meant, strings.ReplaceAll(audience, "{host}", host))
	}
	if !slices.ContainsFunc(issuer.Audiences, fits) {
		hint := "ask the issuer for one with an audience that 'coflux issuers list' shows"
		if host == "" {
			hint += "; {host} in an audience stands only for names that the node has, and --allow-host gives it another one"
		}
		return by, unvouched(fmt.Sprintf("the token is meant for %s, and not for this mesh", fields.Quote(strings.Join(meant, ", "))), hint)
	}
	return recognise(issuer, claims)
}

// calledAs is the host and port that the client has called, or "" if the node does not have that name: a client can send any name, also that
// of a stranger's machine for which its token was made.
func (s *Server) calledAs(r *http.Request) string {
	switch {
	case forwarded(r): // the other node has checked it
		return r.Header.Get(calledHost)
	case s.isCalled(r):
		return r.Host
	}
	return ""
}

func unvouched(message, hint string) error {
	return &apitype.Error{Code: scheduler.CodeUnauthorized, Message: message, Hint: hint}
}

// issuer finds an issuer, which may have been added a moment ago at another node; nil if there is none.
func (s *Server) issuer(ctx context.Context, find func(*state.View) *state.Issuer) (*state.Issuer, error) {
	for _, stale := range []bool{true, false} {
		reading, err := s.State.Read(ctx, stale)
		if err != nil {
			return nil, err
		}
		if i := find(reading.View); i != nil {
			return i, nil
		}
	}
	return nil, nil
}

// claims is what a token says, if the issuer has signed it. An unknown key may be a new one, and a known one may have been withdrawn, so the
// issuer is asked for its keys now and then.
func (s *Server) claims(ctx context.Context, i *state.Issuer, text string) (claims openid.Claims, err error) {
	sources := []func() (openid.Keys, error){
		func() (openid.Keys, error) { return i.Keys, nil },
		func() (openid.Keys, error) {
			reading, err := s.State.Read(ctx, false) // another node may have asked the issuer
			if err != nil || reading.View.Issuer(i.ID) == nil {
				return nil, err
			}
			return reading.View.Issuer(i.ID).Keys, nil
		},
		func() (openid.Keys, error) { return s.renewKeys(ctx, i) },
	}
	if i.Fixed {
		sources = sources[:1]
	}
	for _, source := range sources {
		keys, unasked := source()
		if isBehind(unasked) {
			return nil, unasked
		}
		if unasked != nil {
			return nil, &apitype.Error{Code: scheduler.CodeUnavailable, Message: "the token cannot be checked: " + unasked.Error(), Hint: "try again when this node can reach the issuer, or ask another node"}
		}
		if claims, err = keys.Verify(ctx, i.URL, text); !errors.Is(err, openid.ErrUnknownKey) {
			break
		}
	}
	if err != nil {
		return nil, unvouched("the token of the issuer "+fields.Quote(i.URL)+" cannot be used: "+err.Error(), "get a new one")
	}
	if !i.Fixed && s.providers.Due(i.URL) {
		s.aside(func(ctx context.Context) {
			if _, err := s.renewKeys(ctx, i); err != nil {
				s.Logger.Warn("an issuer was asked for its keys in vain, and the old ones stay in use", "error", err)
			}
		})
	}
	return claims, nil
}

// renewKeys asks an issuer for its keys, unless that was done a moment ago, and keeps them for all nodes.
func (s *Server) renewKeys(ctx context.Context, i *state.Issuer) (openid.Keys, error) {
	keys, err := s.providers.News(ctx, i.URL)
	if err != nil || keys == nil {
		return nil, err
	}
	if _, err := s.State.Decide(ctx, &scheduler.RenewIssuerKeys{Issuer: i.ID, Keys: keys}); err != nil {
		s.Logger.Warn("the keys of an issuer were not saved for the other nodes", "issuer", i.URL, "error", err)
		return keys, nil
	}
	s.providers.Kept(i.URL)
	return keys, nil
}

// aside does something that no request waits for, and that ends with the server.
func (s *Server) aside(do func(context.Context)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stop.Err() == nil {
		s.open.Go(func() {
			ctx, cancel := context.WithTimeout(s.stop, decideTime)
			defer cancel()
			do(ctx)
		})
	}
}

// recognise gives the principal of a token that was checked.
func recognise(i *state.Issuer, claims openid.Claims) (scheduler.Principal, error) {
	user := claims.Text("sub")
	if !fields.PlainText.MatchString(user) {
		return scheduler.Principal{}, unvouched("the token does not say whose it is: its claim sub is missing or unusable", "the issuer has to set it")
	}
	name := claims.Text("email")
	if !fields.PlainText.MatchString(name) || len(name) > fields.MaxName {
		name = user[:min(len(user), fields.MaxName)]
	}
	by, err := scheduler.Recognise(i, user, strings.ToValidUTF8(name, ""), claims.Texts)
	by.Until = claims.Expires().UnixMilli()
	return by, err
}

func (s *Server) issuers(w http.ResponseWriter, r *http.Request) ([]apitype.Issuer, error) {
	reading, err := s.read(w, r)
	if err != nil {
		return nil, err
	}
	doc := []apitype.Issuer{}
	for i := range reading.View.Issuers() {
		entry := apitype.Issuer{URL: i.URL, Audiences: append([]string{}, i.Audiences...), ClientID: apitype.OrNil(i.ClientID), Project: apitype.OrNil(i.Project), FixedKeys: i.Fixed, CreatedAt: i.CreatedAt / 1000}
		for _, g := range i.Grants {
			entry.Grants = append(entry.Grants, apitype.Grant(g))
		}
		doc = append(doc, entry)
	}
	slices.SortFunc(doc, func(a, b apitype.Issuer) int { return strings.Compare(a.URL, b.URL) })
	return doc, nil
}

// addIssuer asks the provider for its keys, unless they are given, so that a wrong address is noticed at once.
func (s *Server) addIssuer(w http.ResponseWriter, r *http.Request, req *apitype.AddIssuerRequest) error {
	q := &scheduler.AddIssuer{URL: req.URL, ClientID: req.ClientID, Audiences: req.Audiences}
	for _, g := range req.Grants {
		if len(g.Workspaces) == 0 {
			g.Workspaces = []string{scheduler.Everywhere}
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
		e.Hint = "check the address; if this node cannot reach the issuer, give its keys in a file"
		return e
	}
	if req.ClientSecret != "" {
		q.ClientSecret = s.Secrets.Seal("", issuerSecret(q.URL), req.ClientSecret)
	}
	if err := s.changeIssuers(w, r, q); err != nil {
		return err
	}
	s.providers.Kept(q.URL)
	return nil
}

// issuerSecret is the name under which the client secret for an issuer is encrypted.
func issuerSecret(url string) string { return "issuer " + url }

func (s *Server) removeIssuer(w http.ResponseWriter, r *http.Request, req *apitype.RemoveIssuerRequest) error {
	q := &scheduler.RemoveIssuer{URL: req.URL}
	reading, err := s.read(w, r)
	if err != nil {
		return err
	}
	if reading.View.IssuerByURL(q.URL) == nil {
		e := notFound("issuer", q.URL)
		e.Hint = "'coflux issuers list' shows those that exist"
		return e
	}
	return s.changeIssuers(w, r, q)
}

func (s *Server) changeIssuers(w http.ResponseWriter, r *http.Request, q scheduler.Request) error {
	if _, err := s.decideFor(w, r, q); err != nil {
		return err
	}
	return s.settled(r.Context(), w)
}
