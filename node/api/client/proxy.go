package client

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"

	"golang.org/x/net/http/httpproxy"
)

// proxyFor selects the proxy for a request from the environment (HTTP_PROXY, HTTPS_PROXY,
// NO_PROXY). Private addresses bypass the proxy, because the proxy routes traffic out of the
// private network.
func proxyFor(env *httpproxy.Config) func(*http.Request) (*url.URL, error) {
	selectProxy := env.ProxyFunc()
	return func(req *http.Request) (*url.URL, error) {
		if isPrivate(req.URL.Hostname()) {
			return nil, nil
		}
		return selectProxy(req.URL)
	}
}

// sharedAddressSpace is the carrier-grade NAT range, which VPNs and others use like private
// addresses.
var sharedAddressSpace = netip.MustParsePrefix("100.64.0.0/10")

// isPrivate reports whether a host is this machine, or an address that is valid only within its own
// network.
func isPrivate(host string) bool {
	if IsLocalhost(host) {
		return true
	}
	ip, err := netip.ParseAddr(host)
	ip = ip.Unmap()
	return err == nil && (ip.IsPrivate() || ip.IsLoopback() || ip.IsLinkLocalUnicast() || sharedAddressSpace.Contains(ip))
}

// proxyHint describes the proxy that a failed request went through, and how to bypass it. It
// returns "" if no proxy was used.
func proxyHint(transport http.RoundTripper, req *http.Request) string {
	t, ok := transport.(*http.Transport)
	if !ok || t.Proxy == nil {
		return ""
	}
	proxy, err := t.Proxy(req)
	if err != nil || proxy == nil {
		return ""
	}
	return fmt.Sprintf(" (through the proxy %s set in the environment: add %s to NO_PROXY to reach the node directly)", proxy.Redacted(), req.URL.Hostname())
}
