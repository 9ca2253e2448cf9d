package api

import (
	"net/http"
	"net/url"
	"strings"
)

// Values of the CORS headers (https://fetch.spec.whatwg.org/#http-cors-protocol).
const (
	CORSMethods = "OPTIONS, GET, POST, PUT, PATCH, DELETE"
	CORSHeaders = "content-type,authorization,x-api-version,x-project,traceparent,tracestate"
	corsExposed = "coflux-index,coflux-stale-for,coflux-left-off,retry-after"
	corsMaxAge  = "86400" // seconds
)

// ValidOrigin reports whether pattern is a valid origin pattern: scheme://host or
// scheme://host:port, where a single * may match any part of the host or port. A bare * is invalid,
// because it would let any page in the user's browser start runs.
func ValidOrigin(pattern string) bool {
	scheme, host, ok := strings.Cut(pattern, "://")
	if !ok || scheme != "http" && scheme != "https" || strings.Count(host, "*") > 1 || strings.Trim(host, "*.:0123456789") == "" && strings.Contains(host, "*") {
		return false
	}
	u, err := url.Parse(scheme + "://" + strings.NewReplacer(":*", ":1", "*", "x").Replace(host))
	return err == nil && u.Hostname() != "" && u.Scheme+"://"+u.Host == u.String()
}

// originAllowed reports whether cross-origin requests from origin are allowed. The origin "null" is
// never allowed.
func (s *Server) originAllowed(origin string) bool {
	for _, pattern := range s.AllowedOrigins {
		prefix, suffix, hasWildcard := strings.Cut(strings.ToLower(pattern), "*")
		switch {
		case !hasWildcard && origin == prefix:
			return true
		case hasWildcard && len(origin) > len(prefix)+len(suffix) && strings.HasPrefix(origin, prefix) && strings.HasSuffix(origin, suffix):
			if middle := origin[len(prefix) : len(origin)-len(suffix)]; !strings.ContainsAny(middle, "/@?#") {
				return true
			}
		}
	}
	return false
}

// setCORSHeaders sets the CORS response headers and reports whether the request's origin is
// allowed.
func (s *Server) setCORSHeaders(h http.Header, r *http.Request) (allowed bool) {
	h.Set("Access-Control-Allow-Methods", CORSMethods)
	h.Set("Access-Control-Allow-Headers", CORSHeaders)
	h.Set("Access-Control-Max-Age", corsMaxAge)
	h.Add("Vary", "Origin")
	origin := r.Header.Get("Origin")
	if origin == "" || !s.originAllowed(origin) {
		return false
	}
	h.Set("Access-Control-Allow-Origin", origin)
	h.Set("Access-Control-Expose-Headers", corsExposed)
	return true
}
