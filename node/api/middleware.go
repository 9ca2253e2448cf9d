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
	"github.com/coflux-mesh/coflux/scheduler/core"
)

const (
	// APIVersion is the version of the API. fullVersion is the same version in the format that its
	// clients expect.
	APIVersion  = compat.APIVersion
	fullVersion = "0.11.0"
)

// bodyTimeout limits the time to receive a JSON body, and replyTimeout the time to write a regular
// response.
const (
	bodyTimeout  = 10 * time.Second
	replyTimeout = 30 * time.Second
)

// Content security policies: uiPolicy applies to the web UI, reportPolicy to an HTML report written
// by a task, and plainPolicy to everything else. A report may have inline styles and images, but
// cannot run scripts, load resources or navigate elsewhere.
const (
	uiPolicy = "default-src 'self'; img-src 'self' data:; object-src 'none'; base-uri 'none'; form-action 'self'; " +
		"frame-ancestors 'none'"
	reportPolicy = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; font-src data:; frame-ancestors 'self'; sandbox"
	plainPolicy  = "default-src 'none'; frame-ancestors 'none'; sandbox"
)

// withGuards wraps next with the checks that apply to every request: limits, Host, Origin and API
// version.
func (s *Server) withGuards(next http.Handler) http.Handler {
	origins := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer s.recoverPanic(w, r)
		h := w.Header()
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Content-Security-Policy", plainPolicy)
		if s.UI != nil && !isRoute(r.URL.Path) {
			h.Set("Content-Security-Policy", uiPolicy)
		}
		control := http.NewResponseController(w)
		_ = control.SetWriteDeadline(time.Now().Add(replyTimeout)) // some test writers do not support deadlines
		if r.ContentLength != 0 {
			// Cleared once the body has been read, because a read deadline that expires later
			// cancels the request's context.
			_ = control.SetReadDeadline(time.Now().Add(bodyTimeout))
		}
		unsupported := compat.Added.Check(h, r)
		if err := s.admit(r, origins, s.setCORSHeaders(h, r)); err != nil {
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
		if r.Method == http.MethodPost && !hasTrait(r, ownBodyLimit) {
			r.Body = limitBody(w, r)
		}
		next.ServeHTTP(negotiateGzip(w, r), r)
	})
}

// isRoute reports whether a path belongs to the API rather than the web UI.
func isRoute(path string) bool {
	for _, p := range []string{"/api/", "/topics/", "/blobs/", "/logs", "/metrics", "/debug/", "/healthz", "/readyz", "/ca.pem", "/login/", hookPath} {
		if strings.HasPrefix(path, p) {
			return true
		}
	}
	return false
}

// isHook reports whether a request is for a webhook.
func isHook(r *http.Request) bool { return strings.HasPrefix(r.URL.EscapedPath(), hookPath) }

// isCrossOrigin reports whether a browser sent the request on behalf of a page of another origin.
// Reads count too, since an image on another page could otherwise trigger a backup. The exceptions
// are the web UI itself, which may be opened from a link, and the redirect back from a login
// provider.
func isCrossOrigin(r *http.Request, origins *http.CrossOriginProtection) bool {
	probe := *r
	if isRoute(r.URL.Path) && !hasTrait(r, anyReferrer) && r.Method != http.MethodOptions {
		probe.Method = http.MethodPost // CrossOriginProtection allows all reads
	}
	return origins.Check(&probe) != nil
}

// admit returns an error if a request must be rejected before routing. trusted indicates that
// cross-origin requests from the request's origin are allowed.
func (s *Server) admit(r *http.Request, origins *http.CrossOriginProtection, trusted bool) error {
	if isHook(r) { // authenticated by a secret that no cross-origin page has, not by token or cookie
		return nil
	}
	if !s.hostAllowed(r) {
		return &apitype.Error{Code: apitype.CodeMisdirected, Message: fmt.Sprintf("this node does not accept the host name %.200q", r.Host),
			Hint: fmt.Sprintf("use its address or its name, or start it with --allow-host %.200s", hostName(r.Host))}
	}
	if isCrossOrigin(r, origins) && !trusted {
		return &apitype.Error{Code: apitype.CodeForbiddenOrigin, Message: "cross-origin requests from web pages to this node are not allowed",
			Hint: "start the node with --allow-origin if you trust that origin"}
	}
	requested := compat.Version(r)
	if requested != "" && requested != APIVersion && strings.HasPrefix(r.URL.Path, "/api/") {
		return &apitype.Error{Code: apitype.CodeVersionMismatch,
			Message: fmt.Sprintf("the client uses API version %.40q, but this node uses %s", requested, APIVersion),
			Hint:    "use a client that matches the node's version",
			Details: map[string]string{"server": fullVersion, "expected": requested}}
	}
	if r.Method == http.MethodPost && r.ContentLength != 0 {
		if mediaType, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || mediaType != "application/json" {
			return &apitype.Error{Code: core.CodeBadRequest, Message: "the body must be JSON, with a matching content type",
				Hint: "send the header Content-Type: application/json", Details: map[string]string{"contentType": "invalid"}}
		}
	}
	return nil
}

// hostAllowed defends against DNS rebinding by rejecting host names that an attacker could point at
// this node. A client that sends a token in the header is not a cross-origin page, so it may use
// any name. So may probes, and clients that fetch the CA certificate before they send their token.
func (s *Server) hostAllowed(r *http.Request) bool {
	if hasTrait(r, anyHost) {
		return true
	}
	if s.NeedsToken && strings.HasPrefix(r.Header.Get("Authorization"), "Bearer ") {
		return true
	}
	return s.isOwnHost(r)
}

// isOwnHost reports whether the request's host is a name or address of this node.
func (s *Server) isOwnHost(r *http.Request) bool {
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

// hostName returns the lowercase host without port, brackets or trailing dot.
func hostName(hostport string) string {
	host := hostport
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		host = h
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// recoverPanic responds to a request whose handler panicked.
func (s *Server) recoverPanic(w http.ResponseWriter, r *http.Request) {
	p := recover()
	if p == nil {
		return
	}
	if err, ok := p.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		panic(p)
	}
	s.Logger.Error("request panicked", "method", r.Method, "path", r.URL.Path, "panic", p, "stack", string(debug.Stack()))
	requestAuditRecord(r).setErrorCode(core.CodeInternal)
	writeJSON(w, http.StatusInternalServerError, errorWithOutcome(r, &apitype.UnknownOutcomeError{Err: fmt.Errorf("panic: %v", p)}))
}
