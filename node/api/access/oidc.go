package access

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
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/openid"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

const (
	// loginTimeout is how long a user may take to log in at a provider.
	loginTimeout = 10 * time.Minute
	// providerLoginTTL is how long a provider login is valid. After that, the user must
	// authenticate with the provider again.
	providerLoginTTL = 12 * time.Hour
)

// LoginCallbackPath is the path to which a provider redirects the browser.
const LoginCallbackPath = "/login/done"

// LoginProviders lists the login providers. The web UI calls it before the user is logged in.
func LoginProviders(s *base.Service, w http.ResponseWriter, r *http.Request) ([]apitype.Provider, error) {
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	snap, err := s.State.Read(ctx, true)
	if err != nil {
		return nil, err
	}
	doc := []apitype.Provider{}
	for i := range snap.View.Issuers() {
		if issuerURL, err := url.Parse(i.URL); err == nil && i.ClientID != "" && s.NeedsToken {
			doc = append(doc, apitype.Provider{ID: i.ID, Name: issuerURL.Host})
		}
	}
	return doc, nil
}

// StartLogin redirects the browser to a provider's login page. The expected callback values are
// derived from a cookie, so any node can complete the login.
func StartLogin(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), base.DecideTimeout)
	defer cancel()
	id, secret, uiPath := r.URL.Query().Get("issuer"), rand.Text(), cmp.Or(r.URL.Query().Get("at"), "/")
	_, login, err := prepareLogin(ctx, s, r, id, secret, uiPath)
	if err != nil {
		return WriteLoginError(w, r, err)
	}
	authURL, err := s.Providers.AuthURL(ctx, login)
	if err != nil {
		return WriteLoginError(
			w,
			r,
			&apitype.Error{
				Code:    core.CodeUnavailable,
				Message: "cannot start the login: " + err.Error(),
				Hint:    "try again, or use another node",
			},
		)
	}
	http.SetCookie(w, pendingLoginCookie(id+"."+secret+"."+uiPath, int(loginTimeout/time.Second)))
	http.Redirect(w, r, authURL, http.StatusSeeOther)
	return nil
}

// uiPathPattern matches the base path of the web UI, which a proxy may serve under a prefix.
var uiPathPattern = regexp.MustCompile(`^/([A-Za-z0-9_~-][A-Za-z0-9._~-]*/)*$`)

// prepareLogin returns an issuer that supports logins, and the login that corresponds to secret.
// uiPath is the base path of the web UI that started the login.
func prepareLogin(ctx context.Context, s *base.Service, r *http.Request, id, secret, uiPath string) (i *state.Issuer, login openid.Login, err error) {
	if len(uiPath) > 200 || !uiPathPattern.MatchString(uiPath) {
		return nil, login, base.Invalid("at", "invalid", "parameter at must be the path of the web UI, such as /flows/")
	}
	i, err = s.Issuer(ctx, func(v *state.View) *state.Issuer { return v.Issuer(id) })
	switch {
	case err != nil:
		return nil, login, err
	case i == nil || i.ClientID == "" || !s.NeedsToken:
		return nil, login, &apitype.Error{Code: core.CodeNotFound, Message: "this login method is not available", Hint: "start again from this node's web UI"}
	}
	login = openid.Login{Issuer: i.URL, ClientID: i.ClientID, RedirectURL: "https://" + r.Host + strings.TrimSuffix(uiPath, "/") + LoginCallbackPath, Secret: secret}
	login.NeedsGroups = auth.UsesGroups(i)
	if len(i.ClientSecret) > 0 {
		login.ClientSecret, err = s.Secrets.Open("", issuerSecret(i.URL), i.ClientSecret)
	}
	return i, login, err
}

// pendingLoginCookie returns the cookie of a login in progress. Unlike the cookie of a completed
// login, it is sent with the redirect from the provider.
func pendingLoginCookie(value string, maxAge int) *http.Cookie {
	return &http.Cookie{Name: "__Host-coflux-signin", Value: value, Path: "/", MaxAge: maxAge, HttpOnly: true, Secure: true, SameSite: http.SameSiteLaxMode}
}

// FinishLogin issues a new token to the browser of a user whom a provider has authenticated. It is
// a regular mesh token that records the issuer, so revoking it, listing it and closing its streams
// need no special handling.
func FinishLogin(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), base.DecideTimeout)
	defer cancel()
	issuer, principal, uiPath, err := verifyLoginCallback(ctx, s, r)
	if err != nil {
		return WriteLoginError(w, r, err)
	}
	base.RequestAuditRecord(r).SetPrincipal(principal)
	token := trust.NewToken(trust.APIPrefix, s.MeshFingerprints()[0])
	reply, err := s.State.Decide(ctx, &auth.CreateToken{Name: principal.Name, Hash: token.Hash(), Role: principal.Role, Project: principal.Project, Workspaces: principal.Workspaces,
		ExpiresAt: time.Now().Add(providerLoginTTL).UnixMilli(), Issuer: issuer.ID, User: principal.User})
	if err == nil && reply.Err != nil {
		err = reply.Err
	}
	if err != nil {
		return WriteLoginError(w, r, err)
	}
	http.SetCookie(w, pendingLoginCookie("", -1))
	http.SetCookie(w, newLoginCookie(s.MeshFingerprints()[0], token.Text(), int(providerLoginTTL/time.Second)))
	http.Redirect(w, r, uiPath, http.StatusSeeOther)
	return nil
}

// verifyLoginCallback verifies the redirect from a provider. It returns the issuer, the user and
// the base path of the web UI.
func verifyLoginCallback(ctx context.Context, s *base.Service, r *http.Request) (i *state.Issuer, principal core.Principal, uiPath string, err error) {
	refuse := func(format string, args ...any) error {
		return &apitype.Error{Code: core.CodeBadRequest, Message: "the login failed: " + fmt.Sprintf(format, args...), Hint: "start again from this node's web UI"}
	}
	cookie, err := r.Cookie(pendingLoginCookie("", 0).Name)
	if err != nil {
		return nil, principal, "", refuse("it was started in another browser, or more than %d minutes ago", loginTimeout/time.Minute)
	}
	id, rest, _ := strings.Cut(cookie.Value, ".")
	secret, uiPath, _ := strings.Cut(rest, ".")
	i, login, err := prepareLogin(ctx, s, r, id, secret, uiPath)
	if err != nil {
		return nil, principal, "", err
	}
	params := r.URL.Query()
	if secret == "" || subtle.ConstantTimeCompare([]byte(params.Get("state")), []byte(login.State())) != 1 {
		return nil, principal, "", refuse("the response belongs to another login")
	}
	if params.Get("error") == "invalid_scope" && login.NeedsGroups {
		return nil, principal, "", &apitype.Error{
			Code:    core.CodeBadRequest,
			Message: "the login failed: " + i.URL + " refused one of the scopes profile, email and groups",
			Hint:    "an administrator of the provider must assign these scopes to the client " + i.ClientID,
		}
	}
	if params.Get("code") == "" {
		return nil, principal, "", refuse("%s reported %s", i.URL, fields.Quote(cmp.Or(params.Get("error_description"), params.Get("error"))))
	}
	idToken, extraClaims, err := s.Providers.Token(ctx, login, params.Get("code"))
	if err != nil {
		return nil, principal, "", refuse("%s", err)
	}
	claims, err := s.VerifyClaims(ctx, i, idToken)
	if err != nil {
		return nil, principal, "", err
	}
	audiences, _ := claims.Values("aud")
	if party := cmp.Or(claims.Value("azp"), i.ClientID); !login.MatchesNonce(claims) || !slices.Contains(audiences, i.ClientID) || party != i.ClientID {
		return nil, principal, "", refuse("%s issued the token for a different client or login", i.URL)
	}
	claims.Add(extraClaims)
	principal, err = base.PrincipalFromClaims(i, claims)
	return i, principal, uiPath, err
}

// WriteLoginError renders a login error as HTML, because no script of the web UI is running to
// display it.
func WriteLoginError(w http.ResponseWriter, r *http.Request, err error) error {
	e := base.AsError(err)
	base.RequestAuditRecord(r).SetErrorCode(e.Code)
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(cmp.Or(base.Statuses[e.Code], http.StatusInternalServerError))
	msg := ""
	for _, message := range []string{e.Message, e.Hint} {
		if message != "" {
			_, firstRuneLen := utf8.DecodeRuneInString(message)
			msg += strings.ToTitle(message[:firstRuneLen]) + message[firstRuneLen:] + ". "
		}
	}
	_, _ = fmt.Fprintf(w, "<!doctype html><title>Log in - coflux-node</title><h1>Log in</h1><p>%s</p><p><a href=\"../\">Back to the web UI</a></p>", html.EscapeString(msg))
	return nil
}
