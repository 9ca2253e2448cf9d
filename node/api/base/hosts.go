package base

import (
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// VerifiedHost returns the host and port that the client requested, or "" if the host is not a name
// of this node. A client can send any name, including the name of an unrelated machine for which
// its token was issued.
func (s *Service) VerifiedHost(r *http.Request) string {
	switch {
	case IsForwarded(r): // the forwarding node has verified it
		return r.Header.Get(VerifiedHostHeader)
	case s.IsOwnHost(r):
		return r.Host
	}
	return ""
}

// IsHook reports whether a request is for a webhook.
func IsHook(r *http.Request) bool { return strings.HasPrefix(r.URL.EscapedPath(), HookPath) }

// IsOwnHost reports whether the request's host is a name or address of this node.
func (s *Service) IsOwnHost(r *http.Request) bool {
	host := HostName(r.Host)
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

// HostName returns the lowercase host without port, brackets or trailing dot.
func HostName(hostport string) string {
	host := hostport
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		host = h
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// HookPath is the path prefix of webhook URLs. The secret is never part of the path, so the path is
// safe to log.
const HookPath = "/hooks/"
