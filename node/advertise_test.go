package node

import (
	"errors"
	"net"
	"testing"
)

func TestLikeliestIP(t *testing.T) {
	t.Parallel()
	plain := func(ip string) localAddr { return localAddr{ip: net.ParseIP(ip)} }
	outbound := func(ip string) localAddr { return localAddr{ip: net.ParseIP(ip), outbound: true} }
	bridge := func(ip string) localAddr { return localAddr{ip: net.ParseIP(ip), bridge: true} }
	for name, tt := range map[string]struct {
		all  []localAddr
		ipv6 bool
		want string
	}{
		"one":                                     {all: []localAddr{outbound("10.0.0.1")}, want: "10.0.0.1"},
		"a public server with Docker":             {all: []localAddr{outbound("203.0.113.5"), bridge("172.17.0.1")}, want: "203.0.113.5"},
		"with a private network":                  {all: []localAddr{outbound("203.0.113.5"), plain("10.0.0.2"), bridge("172.17.0.1")}, want: "10.0.0.2"},
		"two private networks":                    {all: []localAddr{plain("192.168.1.2"), outbound("10.0.0.2")}, want: "10.0.0.2"},
		"no outbound route":                       {all: []localAddr{plain("10.0.0.2"), bridge("172.17.0.1")}, want: "10.0.0.2"},
		"a host whose outbound route is a bridge": {all: []localAddr{{ip: net.ParseIP("10.0.0.2"), bridge: true, outbound: true}, bridge("172.17.0.1")}, want: "10.0.0.2"},
		"IPv6 and IPv4":                           {all: []localAddr{outbound("2001:db8::5"), outbound("203.0.113.5")}, ipv6: true, want: "203.0.113.5"},
		"IPv6 only":                               {all: []localAddr{outbound("2001:db8::5")}, ipv6: true, want: "2001:db8::5"},
		"IPv6 that is not listened on":            {all: []localAddr{outbound("2001:db8::5")}, want: "<nil>"},
		"Docker only":                             {all: []localAddr{bridge("172.17.0.1")}, want: "<nil>"},
	} {
		if got := likeliestIP(tt.all, tt.ipv6).String(); got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}

func TestSourceIPForPeers(t *testing.T) {
	t.Parallel()
	source := func(to string) (net.IP, error) {
		ip, ok := map[string]string{"own:1": "127.0.0.1", "other:1": "10.0.0.1"}[to]
		if !ok {
			return nil, errors.New("no such host")
		}
		return net.ParseIP(ip), nil
	}
	lan := []localAddr{{ip: net.ParseIP("192.168.1.2")}}
	for name, tt := range map[string]struct {
		peers []string
		addrs []localAddr
		want  string
		fails bool
	}{
		"another machine":                 {peers: []string{"other:1"}, addrs: lan, want: "10.0.0.1"},
		"its own name on loopback, first": {peers: []string{"own:1", "other:1"}, addrs: lan, want: "10.0.0.1"},
		"only its own name":               {peers: []string{"own:1"}, addrs: lan, want: "192.168.1.2"},
		"its own name, the other is gone": {peers: []string{"own:1", "gone:1"}, addrs: lan, want: "192.168.1.2"},
		"its own name without a network":  {peers: []string{"own:1"}, want: "<nil>", fails: true},
		"no route":                        {peers: []string{"gone:1"}, addrs: lan, want: "<nil>", fails: true},
		"all on this machine":             {peers: []string{"127.0.0.1:1", "localhost:1"}, addrs: lan, want: "<nil>"},
	} {
		ip, err := sourceIPForPeers(tt.peers, source, func() []localAddr { return tt.addrs })
		if ip.String() != tt.want || (err != nil) != tt.fails {
			t.Errorf("%s: %s, %v; want %s", name, ip, err, tt.want)
		}
	}
}
