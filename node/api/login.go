package api

import (
	"encoding/hex"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

// sessionTime is how long a browser stays logged in, if its token lasts that long.
const sessionTime = 30 * 24 * time.Hour

// cookieName differs between meshes, because a browser sends the cookies of a host to all of its ports.
func cookieName(mesh trust.Fingerprint) string { return "coflux-" + hex.EncodeToString(mesh[:4]) }

// bearer is the token that a request bears, "" for none: that of the header, or else that with which a browser has logged in. Where no
// token is needed, what a browser remembers does not count, unless the request names a link.
func (s *Server) bearer(r *http.Request) string {
	if header := r.Header.Get("Authorization"); header != "" {
		text, _ := strings.CutPrefix(header, "Bearer ")
		return text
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
	for _, mesh := range s.Meshes() { // it may have logged in before the mesh got its present secret
		if cookie, err := r.Cookie(cookieName(mesh)); err == nil {
			return cookie.Value
		}
	}
	return ""
}

// login makes a browser send the token from now on, in a cookie that its pages cannot read.
func (s *Server) login(w http.ResponseWriter, r *http.Request, req *apitype.LoginRequest) (*apitype.LoginResponse, error) {
	asked := r.Clone(r.Context())
	asked.Header.Set("Authorization", "Bearer "+req.Token)
	by, err := s.authenticate(asked)
	if err != nil {
		return nil, err
	}
	noteOf(r).by(by)
	if by.IsLink() {
		return nil, onlyALink()
	}
	http.SetCookie(w, cookie(s.Meshes()[0], req.Token, int(sessionTime/time.Second)))
	return &apitype.LoginResponse{Who: by.String(), Role: by.Role}, nil
}

// logout makes a browser forget its token. A token that was made for a login with a provider is revoked, as only this browser has it.
func (s *Server) logout(w http.ResponseWriter, r *http.Request) error {
	if by, err := s.authenticate(r); err == nil && by.Issuer != "" && by.Token != "" {
		if _, err := s.State.Decide(r.Context(), &scheduler.RevokeToken{Token: by.Token}); err != nil {
			return err
		}
	}
	for _, mesh := range s.Meshes() {
		http.SetCookie(w, cookie(mesh, "", -1))
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func cookie(mesh trust.Fingerprint, token string, maxAge int) *http.Cookie {
	return &http.Cookie{Name: cookieName(mesh), Value: token, Path: "/", MaxAge: maxAge, HttpOnly: true, Secure: true, SameSite: http.SameSiteStrictMode}
}
