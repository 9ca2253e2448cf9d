package base

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"net/http"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/trust"
)

// VisitorSeparator separates the token of a link from a per-browser secret. Many people may share a
// link, and each sees only their own runs.
const VisitorSeparator = "~"

// LinkCookie returns the cookie name for a link. It differs from the login cookie so that users can
// try a link without being logged out.
func LinkCookie(token string) string { return "coflux-link-" + token }

// CookieName returns the name of the login cookie. It differs between meshes, because a browser
// sends a host's cookies to all of its ports.
func CookieName(mesh trust.Fingerprint) string { return "coflux-" + hex.EncodeToString(mesh[:4]) }

// requestToken returns the request's token from the Authorization header or else the login cookie,
// or "" if there is none. If the node requires no token, cookies are ignored unless the request
// names a link.
func (s *Service) requestToken(r *http.Request) string {
	if header := r.Header.Get("Authorization"); header != "" {
		token, _ := strings.CutPrefix(header, "Bearer ")
		return token
	}
	if id := r.URL.Query().Get("link"); id != "" {
		if cookie, err := r.Cookie(LinkCookie(id)); err == nil {
			return cookie.Value
		}
		return ""
	}
	if !s.NeedsToken {
		return ""
	}
	for _, mesh := range s.MeshFingerprints() { // the login may predate the current mesh secret
		if cookie, err := r.Cookie(CookieName(mesh)); err == nil {
			return cookie.Value
		}
	}
	return ""
}

// isSuperToken reports whether token is the super token. It returns false if none is configured.
func (s *Service) isSuperToken(token string) bool {
	want, err := hex.DecodeString(s.SuperTokenHash)
	if token == "" || err != nil || len(want) != sha256.Size {
		return false
	}
	got := sha256.Sum256([]byte(token))
	return subtle.ConstantTimeCompare(got[:], want) == 1
}
