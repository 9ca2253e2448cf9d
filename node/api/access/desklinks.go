package access

import (
	"crypto/rand"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// OpenLink stores the token of a link in a cookie, for requests that select it with link=ID.
func OpenLink(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.OpenLinkRequest) (*apitype.OpenedLink, error) {
	token, _, _ := strings.Cut(req.Token, base.VisitorSeparator)
	visitor := token + base.VisitorSeparator + rand.Text()
	authReq := r.Clone(r.Context())
	authReq.Header.Set("Authorization", "Bearer "+visitor)
	principal, err := s.Authenticate(authReq)
	if err != nil {
		return nil, err
	}
	base.RequestAuditRecord(r).SetPrincipal(principal)
	if !principal.IsLink() {
		return nil, &apitype.Error{Code: core.CodeBadRequest, Message: "this is not a link token", Hint: "create one with 'coflux links create'"}
	}
	visitorCookie := newLoginCookie(s.MeshFingerprints()[0], visitor, int(3*sessionTTL/time.Second))
	visitorCookie.Name = base.LinkCookie(principal.Token)
	if old, err := r.Cookie(visitorCookie.Name); err == nil && strings.HasPrefix(old.Value, token+base.VisitorSeparator) {
		visitorCookie.Value = old.Value
	}
	http.SetCookie(w, visitorCookie)
	return &apitype.OpenedLink{Link: principal.Token}, nil
}
