package api

import (
	"crypto/rand"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// visitorSeparator separates the token of a link from a per-browser secret. Many people may share a
// link, and each sees only their own runs.
const visitorSeparator = "~"

// linkCookie returns the cookie name for a link. It differs from the login cookie so that users can
// try a link without being logged out.
func linkCookie(token string) string { return "coflux-link-" + token }

// linkTokenError returns the error for a link token that is used as a regular token.
func linkTokenError() *apitype.Error {
	return &apitype.Error{Code: core.CodeUnauthorized, Message: "this is part of a link, not a login token", Hint: "open the whole link in a browser"}
}

// openLink stores the token of a link in a cookie, for requests that select it with link=ID.
func (s *Server) openLink(w http.ResponseWriter, r *http.Request, req *apitype.OpenLinkRequest) (*apitype.OpenedLink, error) {
	token, _, _ := strings.Cut(req.Token, visitorSeparator)
	visitor := token + visitorSeparator + rand.Text()
	authReq := r.Clone(r.Context())
	authReq.Header.Set("Authorization", "Bearer "+visitor)
	principal, err := s.authenticate(authReq)
	if err != nil {
		return nil, err
	}
	requestAuditRecord(r).setPrincipal(principal)
	if !principal.IsLink() {
		return nil, &apitype.Error{Code: core.CodeBadRequest, Message: "this is not a link token", Hint: "create one with 'coflux links create'"}
	}
	visitorCookie := newLoginCookie(s.MeshFingerprints()[0], visitor, int(3*sessionTTL/time.Second))
	visitorCookie.Name = linkCookie(principal.Token)
	if old, err := r.Cookie(visitorCookie.Name); err == nil && strings.HasPrefix(old.Value, token+visitorSeparator) {
		visitorCookie.Value = old.Value
	}
	http.SetCookie(w, visitorCookie)
	return &apitype.OpenedLink{Link: principal.Token}, nil
}
