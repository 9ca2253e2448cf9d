package node

import (
	"errors"
	"net"
	"testing"
)

func TestTheLikeliestAddress(t *testing.T) {
	t.Parallel()
	at := func(ip string) localAddr { return localAddr{ip: net.ParseIP(ip)} }
	outward := func(ip string) localAddr { return localAddr{ip: net.ParseIP(ip), outbound: true} }
	bridge := func(ip string) localAddr { return localAddr{ip: net.ParseIP(ip), bridge: true} }
	for name, tt := range map[string]struct {
		all  []localAddr
		six  bool
		want string
	}{
		"one":                            {all: []localAddr{outward("10.0.0.1")}, want: "10.0.0.1"},
		"a public server with Docker":    {all: []localAddr{outward("203.0.113.5"), bridge("172.17.0.1")}, want: "203.0.113.5"},
		"with a private network":         {all: []localAddr{outward("203.0.113.5"), at("10.0.0.2"), bridge("172.17.0.1")}, want: "10.0.0.2"},
		"two private networks":           {all: []localAddr{at("192.168.1.2"), outward("10.0.0.2")}, want: "10.0.0.2"},
		"no way out":                     {all: []localAddr{at("10.0.0.2"), bridge("172.17.0.1")}, want: "10.0.0.2"},
		"a host whose bridge is its way": {all: []localAddr{{ip: net.ParseIP("10.0.0.2"), bridge: true, outbound: true}, bridge("172.17.0.1")}, want: "10.0.0.2"},
		"IPv6 beside IPv4":               {all: []localAddr{outward("2001:db8::5"), outward("203.0.113.5")}, six: true, want: "203.0.113.5"},
		"IPv6 alone":                     {all: []localAddr{outward("2001:db8::5")}, six: true, want: "2001:db8::5"},
		"IPv6 that is not listened on":   {all: []localAddr{outward("2001:db8::5")}, want: "<nil>"},
		"Docker alone":                   {all: []localAddr{bridge("172.17.0.1")}, want: "<nil>"},
	} {
		if got := likeliestIP(tt.all, tt.six).String(); got != tt.want {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}

func TestTheAddressTowardsPeers(t *testing.T) {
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
		peers  []string
		places []localAddr
		want   string
		fails  bool
	}{
		"another machine":                 {peers: []string{"other:1"}, places: lan, want: "10.0.0.1"},
		"its own name on loopback, first": {peers: []string{"own:1", "other:1"}, places: lan, want: "10.0.0.1"},
		"its own name alone":              {peers: []string{"own:1"}, places: lan, want: "192.168.1.2"},
		"its own name, the other is gone": {peers: []string{"own:1", "gone:1"}, places: lan, want: "192.168.1.2"},
		"its own name without a network":  {peers: []string{"own:1"}, want: "<nil>", fails: true},
		"no network":                      {peers: []string{"gone:1"}, places: lan, want: "<nil>", fails: true},
		"all on this machine":             {peers: []string{"127.0.0.1:1", "localhost:1"}, places: lan, want: "<nil>"},
	} {
		ip, err := sourceIPForPeers(tt.peers, source, func() []localAddr { return tt.places })
		if ip.String() != tt.want || (err != nil) != tt.fails {
			t.Errorf("%s: %s, %v; want %s", name, ip, err, tt.want)
		}
	}
}
