package api

import (
	"encoding/hex"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/auth"
)

// sessionTTL is how long a browser stays logged in, provided that its token is valid that long.
const sessionTTL = 30 * 24 * time.Hour

// cookieName returns the name of the login cookie. It differs between meshes, because a browser
// sends a host's cookies to all of its ports.
func cookieName(mesh trust.Fingerprint) string { return "coflux-" + hex.EncodeToString(mesh[:4]) }

// requestToken returns the request's token from the Authorization header or else the login cookie,
// or "" if there is none. If the node requires no token, cookies are ignored unless the request
// names a link.
func (s *Server) requestToken(r *http.Request) string {
	if header := r.Header.Get("Authorization"); header != "" {
		token, _ := strings.CutPrefix(header, "Bearer ")
		return token
	}
	if id := r.URL.Query().Get("link"); id != "" {
		if cookie, err := r.Cookie(linkCookie(id)); err == nil {
			return cookie.Value
		}
		return ""
	}
	if !s.NeedsToken {
		return ""
	}
	for _, mesh := range s.MeshFingerprints() { // the login may predate the current mesh secret
		if cookie, err := r.Cookie(cookieName(mesh)); err == nil {
			return cookie.Value
		}
	}
	return ""
}

// login stores the token in an HttpOnly cookie, which the browser sends with later requests.
func (s *Server) login(w http.ResponseWriter, r *http.Request, req *apitype.LoginRequest) (*apitype.LoginResponse, error) {
	authReq := r.Clone(r.Context())
	authReq.Header.Set("Authorization", "Bearer "+req.Token)
	principal, err := s.authenticate(authReq)
	if err != nil {
		return nil, err
	}
	requestAuditRecord(r).setPrincipal(principal)
	if principal.IsLink() {
		return nil, linkTokenError()
	}
	http.SetCookie(w, newLoginCookie(s.MeshFingerprints()[0], req.Token, int(sessionTTL/time.Second)))
	return &apitype.LoginResponse{Who: principal.String(), Role: principal.Role}, nil
}

// logout clears the login cookie. A token created for a provider login is also revoked, since only
// this browser has it.
func (s *Server) logout(w http.ResponseWriter, r *http.Request) error {
	if principal, err := s.authenticate(r); err == nil && principal.Issuer != "" && principal.Token != "" {
		if _, err := s.State.Decide(r.Context(), &auth.RevokeToken{Token: principal.Token}); err != nil {
			return err
		}
	}
	for _, mesh := range s.MeshFingerprints() {
		http.SetCookie(w, newLoginCookie(mesh, "", -1))
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func newLoginCookie(mesh trust.Fingerprint, token string, maxAge int) *http.Cookie {
	return &http.Cookie{Name: cookieName(mesh), Value: token, Path: "/", MaxAge: maxAge, HttpOnly: true, Secure: true, SameSite: http.SameSiteStrictMode}
}
