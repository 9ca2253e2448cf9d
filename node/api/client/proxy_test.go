package client

import (
	"net/http"
	"strings"
	"testing"

	"golang.org/x/net/http/httpproxy"
)

// Proxy selection is tested without opening a connection.
func TestProxyFor(t *testing.T) {
	t.Parallel()
	transport := &http.Transport{Proxy: proxyFor(&httpproxy.Config{HTTPProxy: "http://joe:secret@proxy.example:3128", HTTPSProxy: "http://proxy.example:3128",
		NoProxy: "node.example,.mesh.example,203.0.113.0/24"})}
	for host, proxied := range map[string]bool{
		"10.0.0.2": false, "192.168.1.1": false, "172.20.0.1": false, "127.0.0.1": false, "169.254.1.1": false, "100.100.1.1": false,
		"[::1]": false, "[fd00::1]": false, "[fe80::1]": false, "[::ffff:10.0.0.2]": false, "localhost": false, "acme.localhost": false,
		"node.example": false, "a.mesh.example": false, "203.0.113.7": false,
		"198.51.100.1": true, "172.40.0.1": true, "[2001:db8::1]": true, "other.example": true, "10.example": true,
	} {
		for _, scheme := range []string{"http://", "https://"} {
			req, err := http.NewRequest(http.MethodGet, scheme+host+":7777/", nil)
			if err != nil {
				t.Fatal(err)
			}
			proxy := proxyHint(transport, req)
			if (proxy != "") != proxied || strings.Contains(proxy, "secret") {
				t.Errorf("%s%s: got proxy %q, want proxied=%v", scheme, host, proxy, proxied)
			}
		}
	}
}
