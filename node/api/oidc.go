package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/openid"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// signinTime is how long a person may take to log in at a provider.
	signinTime = 10 * time.Minute
	// vouchedTime is how long a login at a provider lasts here. Then the provider is asked again.
	vouchedTime = 12 * time.Hour
)

// loginReturn is where a provider sends a browser back to.
const loginReturn = "/login/done"

// providerDoc is a provider with which people can log in on the page.
type providerDoc struct {
	ID   string `json:"id"`   // for /login/start?issuer=
	Name string `json:"name"` // its host
}

// logins lists them. The page asks before the login.
func (s *Server) logins(w http.ResponseWriter, r *http.Request) ([]providerDoc, error) {
	ctx, cancel := context.WithTimeout(r.Context(), readTime)
	defer cancel()
	reading, err := s.State.Read(ctx, true)
	if err != nil {
		return nil, err
	}
	doc := []providerDoc{}
	for i := range reading.View.Issuers() {
		if at, err := url.Parse(i.URL); err == nil && i.ClientID != "" && s.NeedsToken {
			doc = append(doc, providerDoc{i.ID, at.Host})
		}
	}
	return doc, nil
}

// startLogin sends a browser to the page of a provider. What has to come back from there follows from a cookie, so any node can go on.
func (s *Server) startLogin(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), decideTime)
	defer cancel()
	id, secret, at := r.URL.Query().Get("issuer"), rand.Text(), cmp.Or(r.URL.Query().Get("at"), "/")
	_, login, err := s.signin(ctx, r, id, secret, at)
	if err != nil {
		return badLogin(w, r, err)
	}
	page, err := s.providers.Page(ctx, login)
	if err != nil {
		return badLogin(w, r, &apitype.Error{Code: scheduler.CodeUnavailable, Message: "the login cannot begin: " + err.Error(), Hint: "try again, or at another node"})
	}
	http.SetCookie(w, signinCookie(id+"."+secret+"."+at, int(signinTime/time.Second)))
	http.Redirect(w, r, page, http.StatusSeeOther)
	return nil
}

// pagePath is where the page may be: below a path, if a proxy has it there.
var pagePath = regexp.MustCompile(`^/([A-Za-z0-9_~-][A-Za-z0-9._~-]*/)*$`)

// signin gives an issuer with which people can log in, and the login that belongs to a secret. at is the path of the page that began it.
func (s *Server) signin(ctx context.Context, r *http.Request, id, secret, at string) (i *state.Issuer, login openid.Login, err error) {
	if len(at) > 200 || !pagePath.MatchString(at) {
		return nil, login, invalid("at", "invalid", "at is the path of the page, such as /flows/")
	}
	i, err = s.issuer(ctx, func(v *state.View) *state.Issuer { return v.Issuer(id) })
	switch {
	case err != nil:
		return nil, login, err
	case i == nil || i.ClientID == "" || !s.NeedsToken:
		return nil, login, &apitype.Error{Code: scheduler.CodeNotFound, Message: "nobody can log in this way", Hint: "begin again at the page of this node"}
	}
	login = openid.Login{Issuer: i.URL, ClientID: i.ClientID, Return: "https://" + r.Host + strings.TrimSuffix(at, "/") + loginReturn, Secret: secret}
	if len(i.ClientSecret) > 0 {
		login.ClientSecret, err = s.Secrets.Open("", issuerSecret(i.URL), i.ClientSecret)
	}
	return i, login, err
}

// signinCookie comes along when the provider sends the browser back, unlike that of a login that is complete.
func signinCookie(value string, maxAge int) *http.Cookie {
	return &http.Cookie{Name: "__Host-coflux-signin", Value: value, Path: "/", MaxAge: maxAge, HttpOnly: true, Secure: true, SameSite: http.SameSiteLaxMode}
}

// finishLogin gives a new token to the browser of a person that a provider has recognised.
func (s *Server) finishLogin(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), decideTime)
	defer cancel()
	issuer, by, at, err := s.returned(ctx, r)
	if err != nil {
		return badLogin(w, r, err)
	}
	noteOf(r).by(by)
	token := trust.NewToken(trust.APIPrefix, s.Meshes()[0])
	reply, err := s.State.Decide(ctx, &scheduler.CreateToken{Name: by.Name, Hash: token.Hash(), Role: by.Role, Project: by.Project, Workspaces: by.Workspaces,
		ExpiresAt: time.Now().Add(vouchedTime).UnixMilli(), Issuer: issuer.ID, User: by.User})
	if err == nil && reply.Err != nil {
		err = reply.Err
	}
	if err != nil {
		return badLogin(w, r, err)
	}
	http.SetCookie(w, signinCookie("", -1))
	http.SetCookie(w, cookie(s.Meshes()[0], token.Text(), int(vouchedTime/time.Second)))
	http.Redirect(w, r, at, http.StatusSeeOther)
	return nil
}

// returned tells which user has come back from a provider, and the path of the page.
func (s *Server) returned(ctx context.Context, r *http.Request) (i *state.Issuer, by scheduler.Principal, at string, err error) {
	refuse := func(format string, args ...any) error {
		return &apitype.Error{Code: scheduler.CodeBadRequest, Message: "the login failed: " + fmt.Sprintf(format, args...), Hint: "begin again at the page of this node"}
	}
	cookie, err := r.Cookie(signinCookie("", 0).Name)
	if err != nil {
		return nil, by, "", refuse("it was begun in another browser, or more than %d minutes ago", signinTime/time.Minute)
	}
	id, rest, _ := strings.Cut(cookie.Value, ".")
	secret, at, _ := strings.Cut(rest, ".")
	at = cmp.Or(at, "/") // a node of an older version may have begun the login
	i, login, err := s.signin(ctx, r, id, secret, at)
	if err != nil {
		return nil, by, "", err
	}
	said := r.URL.Query()
	if secret == "" || subtle.ConstantTimeCompare([]byte(said.Get("state")), []byte(login.State())) != 1 {
		return nil, by, "", refuse("the answer belongs to another login")
	}
	if said.Get("code") == "" {
		return nil, by, "", refuse("%s says %s", i.URL, fields.Quote(cmp.Or(said.Get("error_description"), said.Get("error"))))
	}
	text, more, err := s.providers.Token(ctx, login, said.Get("code"))
	if err != nil {
		return nil, by, "", refuse("%s", err)
	}
	claims, err := s.claims(ctx, i, text)
	if err != nil {
		return nil, by, "", err
	}
	meant, _ := claims.Texts("aud")
	if party := cmp.Or(claims.Text("azp"), i.ClientID); !login.Answers(claims) || !slices.Contains(meant, i.ClientID) || party != i.ClientID {
		return nil, by, "", refuse("%s has made the token for something else", i.URL)
	}
	claims.Add(more)
	by, err = recognise(i, claims)
	return i, by, at, err
}

// badLogin tells a person what went wrong on the way, as no script of the page is there to do it.
func badLogin(w http.ResponseWriter, r *http.Request, err error) error {
	e := asError(err)
	noteOf(r).refused(e.Code)
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(cmp.Or(statuses[e.Code], http.StatusInternalServerError))
	text := ""
	for _, sentence := range []string{e.Message, e.Hint} {
		if sentence != "" {
			_, first := utf8.DecodeRuneInString(sentence)
			text += strings.ToTitle(sentence[:first]) + sentence[first:] + ". "
		}
	}
	_, _ = fmt.Fprintf(w, "<!doctype html><title>Log in - Coflux</title><h1>Log in</h1><p>%s</p><p><a href=\"../\">Back to the page</a></p>", html.EscapeString(text))
	return nil
}
