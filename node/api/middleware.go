package api

import (
	"errors"
	"fmt"
	"mime"
	"net/http"
	"runtime/debug"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/compat"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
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
		h.Set("Content-Security-Policy", base.PlainPolicy)
		if s.UI != nil && !IsRoute(r.URL.Path) {
			h.Set("Content-Security-Policy", base.UIPolicy)
		}
		control := http.NewResponseController(w)
		_ = control.SetWriteDeadline(time.Now().Add(base.ReplyTimeout)) // some test writers do not support deadlines
		if r.ContentLength != 0 {
			// Cleared once the body has been read, because a read deadline that expires later
			// cancels the request's context.
			_ = control.SetReadDeadline(time.Now().Add(base.BodyTimeout))
		}
		unsupported := compat.Supported().Check(h, r)
		if err := s.admit(r, origins, s.setCORSHeaders(h, r)); err != nil {
			s.refuse(w, r, err)
			return
		}
		if unsupported != nil {
			s.refuse(w, r, base.UpgradeNeeded("this node", unsupported))
			return
		}
		if r.Method == http.MethodOptions {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		hasBody := r.Method == http.MethodPost || r.ContentLength != 0
		if hasBody && !base.HasTrait(r, base.StreamedBody) {
			body := s.NewBody(w, r)
			defer body.Release()
			r.Body = body
		}
		next.ServeHTTP(base.NegotiateGzip(w, r), r)
	})
}

// IsRoute reports whether a path belongs to the API rather than the web UI.
func IsRoute(path string) bool {
	for _, p := range []string{"/api/", "/topics/", "/blobs/", "/logs", "/metrics", "/debug/", "/healthz", "/readyz", "/ca.pem", "/login/", base.HookPath} {
		if strings.HasPrefix(path, p) {
			return true
		}
	}
	return false
}

// isCrossOrigin reports whether a browser sent the request on behalf of a page of another origin.
// Reads count too, since an image on another page could otherwise trigger a backup. The exceptions
// are the web UI itself, which may be opened from a link, and the redirect back from a login
// provider.
func isCrossOrigin(r *http.Request, origins *http.CrossOriginProtection) bool {
	probe := *r
	if IsRoute(r.URL.Path) && !base.HasTrait(r, base.AnyReferrer) && r.Method != http.MethodOptions {
		probe.Method = http.MethodPost // CrossOriginProtection allows all reads
	}
	return origins.Check(&probe) != nil
}

// admit returns an error if a request must be rejected before routing. trusted indicates that
// cross-origin requests from the request's origin are allowed.
func (s *Server) admit(r *http.Request, origins *http.CrossOriginProtection, trusted bool) error {
	if base.IsHook(r) { // authenticated by a secret that no cross-origin page has, not by token or cookie
		return nil
	}
	if !s.hostAllowed(r) {
		return &apitype.Error{Code: apitype.CodeMisdirected, Message: fmt.Sprintf("this node does not accept the host name %.200q", r.Host),
			Hint: fmt.Sprintf("use its address or its name, or start it with --allow-host %.200s", base.HostName(r.Host))}
	}
	if isCrossOrigin(r, origins) && !trusted {
		return &apitype.Error{Code: apitype.CodeForbiddenOrigin, Message: "cross-origin requests from web pages to this node are not allowed",
			Hint: "start the node with --allow-origin if you trust that origin"}
	}
	requested := compat.Version(r)
	if requested != "" && requested != base.APIVersion && strings.HasPrefix(r.URL.Path, "/api/") {
		return &apitype.Error{Code: apitype.CodeVersionMismatch,
			Message: fmt.Sprintf("the client uses API version %.40q, but this node uses %s", requested, base.APIVersion),
			Hint:    "use a client that matches the node's version",
			Details: map[string]string{"server": base.FullVersion, "expected": requested}}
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
	if base.HasTrait(r, base.AnyHost) {
		return true
	}
	if s.NeedsToken && strings.HasPrefix(r.Header.Get("Authorization"), "Bearer ") {
		return true
	}
	return s.IsOwnHost(r)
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
	base.RequestAuditRecord(r).SetErrorCode(core.CodeInternal)
	base.WriteJSON(w, http.StatusInternalServerError, base.ErrorWithOutcome(r, &apitype.UnknownOutcomeError{Err: fmt.Errorf("panic: %v", p)}))
}
