package access

import (
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/auth"
)

// sessionTTL is how long a browser stays logged in, provided that its token is valid that long.
const sessionTTL = 30 * 24 * time.Hour

// Login stores the token in an HttpOnly cookie, which the browser sends with later requests.
func Login(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.LoginRequest) (*apitype.LoginResponse, error) {
	authReq := r.Clone(r.Context())
	authReq.Header.Set("Authorization", "Bearer "+req.Token)
	principal, err := s.Authenticate(authReq)
	if err != nil {
		return nil, err
	}
	base.RequestAuditRecord(r).SetPrincipal(principal)
	if principal.IsLink() {
		return nil, base.LinkTokenError()
	}
	http.SetCookie(w, newLoginCookie(s.MeshFingerprints()[0], req.Token, int(sessionTTL/time.Second)))
	return &apitype.LoginResponse{Who: principal.String(), Role: principal.Role}, nil
}

// Logout clears the login cookie. A token created for a provider login is also revoked, since only
// this browser has it.
func Logout(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	if principal, err := s.Authenticate(r); err == nil && principal.Issuer != "" && principal.Token != "" {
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
	return &http.Cookie{Name: base.CookieName(mesh), Value: token, Path: "/", MaxAge: maxAge, HttpOnly: true, Secure: true, SameSite: http.SameSiteStrictMode}
}
