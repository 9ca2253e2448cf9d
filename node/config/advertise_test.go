package config

import (
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestPreferredIP(t *testing.T) {
	t.Parallel()
	plain := func(ip string) localAddr { return localAddr{ip: net.ParseIP(ip)} }
	outbound := func(ip string) localAddr { return localAddr{ip: net.ParseIP(ip), outbound: true} }
	bridge := func(ip string) localAddr { return localAddr{ip: net.ParseIP(ip), bridge: true} }
	for name, tt := range map[string]struct {
		addrs []localAddr
		ipv6  bool
		want  string
	}{
		"single address":                          {addrs: []localAddr{outbound("10.0.0.1")}, want: "10.0.0.1"},
		"a public server with Docker":             {addrs: []localAddr{outbound("203.0.113.5"), bridge("172.17.0.1")}, want: "203.0.113.5"},
		"with a private network":                  {addrs: []localAddr{outbound("203.0.113.5"), plain("10.0.0.2"), bridge("172.17.0.1")}, want: "10.0.0.2"},
		"two private networks":                    {addrs: []localAddr{plain("192.168.1.2"), outbound("10.0.0.2")}, want: "10.0.0.2"},
		"no outbound route":                       {addrs: []localAddr{plain("10.0.0.2"), bridge("172.17.0.1")}, want: "10.0.0.2"},
		"a host whose outbound route is a bridge": {addrs: []localAddr{{ip: net.ParseIP("10.0.0.2"), bridge: true, outbound: true}, bridge("172.17.0.1")}, want: "10.0.0.2"},
		"IPv6 and IPv4":                           {addrs: []localAddr{outbound("2001:db8::5"), outbound("203.0.113.5")}, ipv6: true, want: "203.0.113.5"},
		"IPv6 only":                               {addrs: []localAddr{outbound("2001:db8::5")}, ipv6: true, want: "2001:db8::5"},
		"IPv6 address, but not listening on IPv6": {addrs: []localAddr{outbound("2001:db8::5")}, want: "<nil>"},
		"Docker only":                             {addrs: []localAddr{bridge("172.17.0.1")}, want: "<nil>"},
	} {
		if got := preferredIP(tt.addrs, tt.ipv6).String(); got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}

func TestSourceIPForPeers(t *testing.T) {
	t.Parallel()
	source := func(to string) (net.IP, error) {
		ip, ok := map[string]string{"self:1": "127.0.0.1", "other:1": "10.0.0.1"}[to]
		if !ok {
			return nil, errors.New("no such host")
		}
		return net.ParseIP(ip), nil
	}
	lan := []localAddr{{ip: net.ParseIP("192.168.1.2")}}
	for name, tt := range map[string]struct {
		peers   []string
		addrs   []localAddr
		want    string
		wantErr bool
	}{
		"another machine": {peers: []string{"other:1"}, addrs: lan, want: "10.0.0.1"},
		"its own name, on loopback, is listed first": {peers: []string{"self:1", "other:1"}, addrs: lan, want: "10.0.0.1"},
		"only its own name":                          {peers: []string{"self:1"}, addrs: lan, want: "192.168.1.2"},
		"its own name and an unresolvable peer":      {peers: []string{"self:1", "unknown:1"}, addrs: lan, want: "192.168.1.2"},
		"its own name without a network":             {peers: []string{"self:1"}, want: "<nil>", wantErr: true},
		"no route":                                   {peers: []string{"unknown:1"}, addrs: lan, want: "<nil>", wantErr: true},
		"all on this machine":                        {peers: []string{"127.0.0.1:1", "localhost:1"}, addrs: lan, want: "<nil>"},
	} {
		ip, err := sourceIPForPeers(tt.peers, source, func() []localAddr { return tt.addrs })
		if ip.String() != tt.want || (err != nil) != tt.wantErr {
			t.Errorf("%s: %s, %v; want %s", name, ip, err, tt.want)
		}
	}
}

func TestAwaitNames(t *testing.T) {
	t.Parallel()
	late, noRoute := fmt.Errorf("dial: %w", &net.DNSError{IsNotFound: true}), errors.New("network is unreachable")
	for name, c := range map[string]struct {
		errs []error // the last one repeats
		want time.Duration
	}{
		"resolved":    {[]error{nil}, 0},
		"late":        {[]error{late, late, nil}, 2 * time.Second},
		"never":       {[]error{late}, nameTimeout},
		"other error": {[]error{noRoute}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			start, calls := time.Now(), 0
			awaitNames(t.Context(), hclog.NewNullLogger(), func() error {
				calls++
				return c.errs[min(calls, len(c.errs))-1]
			})
			if got := time.Since(start); got != c.want {
				t.Errorf("%s: waited %v, want %v", name, got, c.want)
			}
		})
	}
}
