package node

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/mesh/members"
)

func TestConfigSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	if err := Default().Validate(); err != nil {
		t.Fatalf("the default is refused: %v", err)
	}
	for want, change := range map[string]func(*Config){
		"--http-port 70000":        func(c *Config) { c.HTTPPort = 70000 },
		"port 7946 is given twice": func(c *Config) { c.PeerPort = 7946 },
		`--join "nowhere"`:         func(c *Config) { c.Join = []string{"nowhere"} },
		`--allow-origin "*"`:       func(c *Config) { c.AllowOrigins = []string{"*"} },
		"--super-token-hash is no": func(c *Config) { c.SuperTokenHash = "secret" },
		`--repo "flows.py/x"`:      func(c *Config) { c.Repos = []string{"flows.py/x"} },
		`--name "a b"`:             func(c *Config) { c.Name = "a b" },
		"--concurrency 0":          func(c *Config) { c.Concurrency = 0 },
		"--linger 1s":              func(c *Config) { c.Linger = time.Second },
		"--run-as":                 func(c *Config) { c.RunAs = "no-such-user" },
		"--kill-grace -1s":         func(c *Config) { c.KillGrace = -time.Second },
		`--limit: "memory=lots" cannot be a limit: "lots" is not a size`: func(c *Config) { c.Limits = []string{"memory=lots"} },
		`--repo "m@" names no environment`:                               func(c *Config) { c.Repos = []string{"m@"} },
		`--repo "m@env" has an environment of its own`:                   func(c *Config) { c.Repos, c.Adapter = []string{"m@env"}, []string{"x"} },
		`the module m is given twice`:                                    func(c *Config) { c.Repos = []string{"m", "m@env"} },
		"--voters 4":                                                     func(c *Config) { c.Voters = 4 },
		"needs --join":                                                   func(c *Config) { c.BootstrapExpect = 3 },
		"one node alone does it with --new-mesh":                         func(c *Config) { c.BootstrapExpect = 1 },
		"--new-mesh and a join token exclude":                            func(c *Config) { c.NewMesh, c.JoinToken = true, "cflj_x" },
		`--workspace "a b"`:                                              func(c *Config) { c.Workspace = "a b" },
		"--tls-cert and --tls-key belong together":                       func(c *Config) { c.TLSCert = "cert.pem" },
		"--tls-cert is of no use here":                                   func(c *Config) { c.TLSCert, c.TLSKey = "cert.pem", "key.pem" },
		`--behind-proxy "nginx" is no address`:                           func(c *Config) { c.BehindProxy = []string{"nginx"} },
		"--behind-proxy and --insecure exclude each other":               func(c *Config) { c.BehindProxy, c.Insecure = []string{"10.0.0.5"}, true },
		`--provides: "" cannot be a value of the tag gpu`:                func(c *Config) { c.Provides = []string{"gpu:"} },
		`--accepts: "g p" cannot name a tag`:                             func(c *Config) { c.Accepts = []string{"g p"} },
	} {
		c := Default()
		change(&c)
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("want a sentence with %q, got %v", want, err)
		}
	}
}

// A node that restarts without --join and --bind listens on an address that its known members can
// reach.
func TestBindAddress(t *testing.T) {
	t.Parallel()
	own := "127.0.0.1"
	if addresses, err := net.InterfaceAddrs(); err == nil {
		for _, a := range addresses {
			if ip, _, _ := net.ParseCIDR(a.String()); ip.To4() != nil && !ip.IsLoopback() {
				own = ip.String()
			}
		}
	}
	for _, test := range []struct {
		known  string
		change func(*Config)
		want   string
		fails  bool
	}{
		{"", func(*Config) {}, "127.0.0.1", false},
		{`["127.0.0.1:7946"]`, func(*Config) {}, "127.0.0.1", false},
		{`["127.0.0.1:7946", "0.0.0.0:7946"]`, func(c *Config) { c.Bind = "10.0.0.1" }, "10.0.0.1", false},
		{`["127.0.0.1:7946", "` + own + `:7946"]`, func(*Config) {}, own, false},
		{`["no such host:7946"]`, func(*Config) {}, "127.0.0.1", true},
		{`["no such host:7946"]`, func(c *Config) { c.Join = []string{"127.0.0.1:7946"} }, "127.0.0.1", false},
		{"", func(c *Config) { c.Join = []string{"no such host:7946"} }, "127.0.0.1", true},
	} {
		c := Default()
		c.DataDir = t.TempDir()
		if err := os.WriteFile(filepath.Join(c.DataDir, members.KnownFile), []byte(test.known), 0o600); err != nil {
			t.Fatal(err)
		}
		test.change(&c)
		if err := c.checkRoute(); c.BindAddress() != test.want || (err != nil) != test.fails {
			t.Errorf("known %s, join %q: %s, %v", test.known, c.Join, c.BindAddress(), err)
		}
	}
}
