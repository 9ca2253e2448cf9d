package api

import (
	"crypto/rand"
	"net/http"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

// visitorMark stands between the token of a link and the secret of one browser. Many people may have the link, and each sees only their own runs.
const visitorMark = "~"

// linkCookie is apart from that of a login, so that people can try a link without being logged out.
func linkCookie(token string) string { return "coflux-link-" + token }

// onlyALink refuses a link that is used like another token.
func onlyALink() *apitype.Error {
	return &apitype.Error{Code: scheduler.CodeUnauthorized, Message: "this is a part of a link, and no token to log in with", Hint: "open the whole link in a browser"}
}

// openLink makes a browser remember the token of a link, for the requests that name it with link=ID.
func (s *Server) openLink(w http.ResponseWriter, r *http.Request, req *apitype.OpenLinkRequest) (*apitype.OpenedLink, error) {
	token, _, _ := strings.Cut(req.Token, visitorMark)
	visitor := token + visitorMark + rand.Text()
	asked := r.Clone(r.Context())
	asked.Header.Set("Authorization", "Bearer "+visitor)
	by, err := s.authenticate(asked)
	if err != nil {
		return nil, err
	}
	noteOf(r).by(by)
	if !by.IsLink() {
		return nil, &apitype.Error{Code: scheduler.CodeBadRequest, Message: "this is not the token of a link", Hint: "make one with 'coflux links create'"}
	}
	remembered := cookie(s.Meshes()[0], visitor, int(3*sessionTime/time.Second))
	remembered.Name = linkCookie(by.Token)
	if old, err := r.Cookie(remembered.Name); err == nil && strings.HasPrefix(old.Value, token+visitorMark) {
		remembered.Value = old.Value
	}
	http.SetCookie(w, remembered)
	return &apitype.OpenedLink{Link: by.Token}, nil
}
