package client

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"

	"golang.org/x/net/http/httpproxy"
)

// proxyFor chooses the proxy of requests as the environment says (HTTP_PROXY, HTTPS_PROXY,
// NO_PROXY). Private addresses are reached without one, because a proxy leads out of the network
// that they belong to.
func proxyFor(env *httpproxy.Config) func(*http.Request) (*url.URL, error) {
	choose := env.ProxyFunc()
	return func(req *http.Request) (*url.URL, error) {
		if isPrivate(req.URL.Hostname()) {
			return nil, nil
		}
		return choose(req.URL)
	}
}

// sharedSpace is used like private addresses, by VPNs for example.
var sharedSpace = netip.MustParsePrefix("100.64.0.0/10")

// isPrivate reports whether a host is this machine, or an address that means something in its own
// network only.
func isPrivate(host string) bool {
	if IsLocalhost(host) {
		return true
	}
	ip, err := netip.ParseAddr(host)
	ip = ip.Unmap()
	return err == nil && (ip.IsPrivate() || ip.IsLoopback() || ip.IsLinkLocalUnicast() || sharedSpace.Contains(ip))
}

// throughProxy says which proxy a failed request went through, and how to do without it; "" if it
// needed none.
func throughProxy(transport http.RoundTripper, req *http.Request) string {
	t, ok := transport.(*http.Transport)
	if !ok || t.Proxy == nil {
		return ""
	}
	proxy, err := t.Proxy(req)
	if err != nil || proxy == nil {
		return ""
	}
	return fmt.Sprintf(" (through the proxy %s that the environment names: add %s to NO_PROXY to reach the node directly)", proxy.Redacted(), req.URL.Hostname())
}
