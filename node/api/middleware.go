package api

import (
	"errors"
	"fmt"
	"mime"
	"net"
	"net/http"
	"net/netip"
	"runtime/debug"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/api/compat"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// APIVersion is the generation of the interface, fullVersion the same as clients of it expect to read it.
	APIVersion  = compat.APIVersion
	fullVersion = "0.11.0"
)

// maxBody bounds JSON bodies, bodyTime how long one may take to arrive, replyTime how long an ordinary reply may take
// to be written.
const (
	maxBody   = 1 << 20
	bodyTime  = 10 * time.Second
	replyTime = 30 * time.Second
)

// pagePolicy is the content security policy of the web page, reportPolicy that of a page that a task has written, and plainPolicy that of everything
// else. A report has its own styles and images. It runs no scripts, loads nothing and leads nowhere.
const (
	pagePolicy = "default-src 'self'; img-src 'self' data:; object-src 'none'; base-uri 'none'; form-action 'self'; " +
		"frame-ancestors 'none'"
	reportPolicy = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; font-src data:; frame-ancestors 'self'; sandbox"
	plainPolicy  = "default-src 'none'; frame-ancestors 'none'; sandbox"
)

// guarded is what every request passes: limits, the Host and Origin checks, the version check.
func (s *Server) guarded(next http.Handler) http.Handler {
	origins := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer s.recovered(w, r)
		h := w.Header()
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Content-Security-Policy", plainPolicy)
		if s.Page != nil && !isRoute(r.URL.Path) {
			h.Set("Content-Security-Policy", pagePolicy)
		}
		control := http.NewResponseController(w)
		_ = control.SetWriteDeadline(time.Now().Add(replyTime)) // not every writer of a test can
		if r.ContentLength != 0 {
			// Taken back when the body is there: a read deadline that passes later ends the request's context.
			_ = control.SetReadDeadline(time.Now().Add(bodyTime))
		}
		unsupported := compat.Added.Check(h, r)
		if err := s.admit(r, origins, s.shareHeaders(h, r)); err != nil {
			s.refuse(w, r, err)
			return
		}
		if unsupported != nil {
			s.refuse(w, r, upgradeNeeded("this node", unsupported))
			return
		}
		if r.Method == http.MethodOptions {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		if r.Method == http.MethodPost && !isHook(r) { // a webhook has its own limit
			r.Body = http.MaxBytesReader(w, r.Body, maxBody)
		}
		next.ServeHTTP(zippingIf(w, r), r)
	})
}

// isRoute tells the API's paths from those of the page.
func isRoute(path string) bool {
	for _, p := range []string{"/api/", "/topics/", "/blobs/", "/logs", "/metrics", "/debug/", "/healthz", "/readyz", "/ca.pem", "/login/", hookPath} {
		if strings.HasPrefix(path, p) {
			return true
		}
	}
	return false
}

// isHook tells whether a request is for a webhook.
func isHook(r *http.Request) bool { return strings.HasPrefix(r.URL.EscapedPath(), hookPath) }

// foreign tells whether a browser sends a request for a page of another origin. Reads count for all but the page itself, which may be
// opened by a link, and the way back from a provider: an image of another page could have a backup made otherwise.
func foreign(r *http.Request, origins *http.CrossOriginProtection) bool {
	asked := *r
	if isRoute(r.URL.Path) && r.URL.Path != loginReturn && r.Method != http.MethodOptions {
		asked.Method = http.MethodPost // the library lets all reads through
	}
	return origins.Check(&asked) != nil
}

// admit says why a request is not even looked at. trusted says that pages of its origin may use this node.
func (s *Server) admit(r *http.Request, origins *http.CrossOriginProtection, trusted bool) error {
	if isHook(r) { // its sender needs no token or cookie but a secret, which no page of a stranger has
		return nil
	}
	if !s.hostAllowed(r) {
		return &apitype.Error{Code: apitype.CodeMisdirected, Message: fmt.Sprintf("this node is not called %.200q", r.Host),
			Hint: fmt.Sprintf("use its address or its name, or start it with --allow-host %.200s", hostName(r.Host))}
	}
	if foreign(r, origins) && !trusted {
		return &apitype.Error{Code: apitype.CodeForbiddenOrigin, Message: "a web page of another origin must not ask anything of this node",
			Hint: "start the node with --allow-origin if that page is yours"}
	}
	asked := compat.Version(r)
	if asked != "" && asked != APIVersion && strings.HasPrefix(r.URL.Path, "/api/") {
		return &apitype.Error{Code: apitype.CodeVersionMismatch,
			Message: fmt.Sprintf("the client speaks version %.40q of the interface, this node speaks %s", asked, APIVersion),
			Hint:    "use a client of the node's version",
			Details: map[string]string{"server": fullVersion, "expected": asked}}
	}
	if r.Method == http.MethodPost && r.ContentLength != 0 {
		if kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || kind != "application/json" {
			return &apitype.Error{Code: scheduler.CodeBadRequest, Message: "the body has to be JSON and to say so",
				Hint: "send the header Content-Type: application/json", Details: map[string]string{"contentType": "invalid"}}
		}
	}
	return nil
}

// hostAllowed is the defence against DNS rebinding: a name that an attacker can point at this node is not answered. A client that shows a
// token in the header is no page of a stranger, so it may use any name.
func (s *Server) hostAllowed(r *http.Request) bool {
	if s.NeedsToken && strings.HasPrefix(r.Header.Get("Authorization"), "Bearer ") {
		return true
	}
	return s.isCalled(r)
}

// isCalled tells whether the host that the client has called is a name or an address of this node.
func (s *Server) isCalled(r *http.Request) bool {
	host := hostName(r.Host)
	if host == "localhost" || strings.HasSuffix(host, ".localhost") || s.hosts[host] {
		return true
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return false
	}
	if ip.Unmap().IsLoopback() {
		return true
	}
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return ok && local.AddrPort().Addr().Unmap().WithZone("") == ip.Unmap().WithZone("")
}

// hostName is the host without port, brackets and final dot, in lower case.
func hostName(hostport string) string {
	host := hostport
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		host = h
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// recovered answers a request whose handler panicked.
func (s *Server) recovered(w http.ResponseWriter, r *http.Request) {
	p := recover()
	if p == nil {
		return
	}
	if err, ok := p.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		panic(p)
	}
	s.Logger.Error("request panicked", "method", r.Method, "path", r.URL.Path, "panic", p, "stack", string(debug.Stack()))
	noteOf(r).refused(scheduler.CodeInternal)
	writeJSON(w, http.StatusInternalServerError, asError(fmt.Errorf("panic: %v", p)))
}
