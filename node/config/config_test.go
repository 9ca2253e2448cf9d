package config

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/mesh/members"
)

func TestConfigValidationErrors(t *testing.T) {
	t.Parallel()
	if err := Default().Validate(); err != nil {
		t.Fatalf("the default config is invalid: %v", err)
	}
	for want, change := range map[string]func(*Config){
		"--http-port 70000":           func(c *Config) { c.HTTPPort = 70000 },
		"port 7946 is used twice":     func(c *Config) { c.PeerPort = 7946 },
		`--join "nowhere"`:            func(c *Config) { c.Join = []string{"nowhere"} },
		`--allow-origin "*"`:          func(c *Config) { c.AllowOrigins = []string{"*"} },
		"--super-token-hash is not a": func(c *Config) { c.SuperTokenHash = "secret" },
		`--repo "flows.py/x"`:         func(c *Config) { c.Repos = []string{"flows.py/x"} },
		`--name "a b"`:                func(c *Config) { c.Name = "a b" },
		"--concurrency 0":             func(c *Config) { c.Concurrency = 0 },
		"--linger 1s":                 func(c *Config) { c.Linger = time.Second },
		"--run-as":                    func(c *Config) { c.RunAs = "no-such-user" },
		"--kill-grace -1s":            func(c *Config) { c.KillGrace = -time.Second },
		`--limit: invalid limit "memory=lots": "lots" is not a valid size`: func(c *Config) { c.Limits = []string{"memory=lots"} },
		`--repo "m@" has no environment`:                                   func(c *Config) { c.Repos = []string{"m@"} },
		`--repo "m@env" has its own environment`:                           func(c *Config) { c.Repos, c.Adapter = []string{"m@env"}, []string{"x"} },
		`module m is specified twice`:                                      func(c *Config) { c.Repos = []string{"m", "m@env"} },
		"--voters 4":                                                       func(c *Config) { c.Voters = 4 },
		"requires --join":                                                  func(c *Config) { c.BootstrapExpect = 3 },
		"for a single node, use --new-mesh":                                func(c *Config) { c.BootstrapExpect = 1 },
		"--new-mesh and a join token are mutually exclusive":               func(c *Config) { c.NewMesh, c.JoinToken = true, "cflj_x" },
		`--workspace "a b"`:                                                func(c *Config) { c.Workspace = "a b" },
		"--tls-cert and --tls-key must be used together":                   func(c *Config) { c.TLSCert = "cert.pem" },
		"--tls-cert has no effect here":                                    func(c *Config) { c.TLSCert, c.TLSKey = "cert.pem", "key.pem" },
		`--behind-proxy "nginx" is not a valid IP address`:                 func(c *Config) { c.BehindProxy = []string{"nginx"} },
		"--behind-proxy and --insecure are mutually exclusive":             func(c *Config) { c.BehindProxy, c.Insecure = []string{"10.0.0.5"}, true },
		`--provides: "" is not a valid value for tag gpu`:                  func(c *Config) { c.Provides = []string{"gpu:"} },
		`--accepts: "g p" is not a valid tag name`:                         func(c *Config) { c.Accepts = []string{"g p"} },
	} {
		c := Default()
		change(&c)
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("want a one-line error with %q, got %v", want, err)
		}
	}
}

// A node that restarts without --join and --bind listens on an address that its known members can
// reach.
func TestBindAddress(t *testing.T) {
	t.Parallel()
	localIP := "127.0.0.1"
	if addresses, err := net.InterfaceAddrs(); err == nil {
		for _, a := range addresses {
			if ip, _, _ := net.ParseCIDR(a.String()); ip.To4() != nil && !ip.IsLoopback() {
				localIP = ip.String()
			}
		}
	}
	for _, test := range []struct {
		known   string
		change  func(*Config)
		want    string
		wantErr bool
	}{
		{"", func(*Config) {}, "127.0.0.1", false},
		{`["127.0.0.1:7946"]`, func(*Config) {}, "127.0.0.1", false},
		{`["127.0.0.1:7946", "0.0.0.0:7946"]`, func(c *Config) { c.Bind = "10.0.0.1" }, "10.0.0.1", false},
		{`["127.0.0.1:7946", "` + localIP + `:7946"]`, func(*Config) {}, localIP, false},
		{`["no such host:7946"]`, func(*Config) {}, "127.0.0.1", true},
		{`["no such host:7946"]`, func(c *Config) { c.Join = []string{"127.0.0.1:7946"} }, "127.0.0.1", false},
		{"", func(c *Config) { c.Join = []string{"no such host:7946"} }, "127.0.0.1", true},
	} {
		c := Default()
		c.DataDir = t.TempDir()
		if err := os.WriteFile(filepath.Join(c.DataDir, members.KnownPeersFile), []byte(test.known), 0o600); err != nil {
			t.Fatal(err)
		}
		test.change(&c)
		if err := c.checkRoute(); c.BindAddress() != test.want || (err != nil) != test.wantErr {
			t.Errorf("known %s, join %q: %s, %v", test.known, c.Join, c.BindAddress(), err)
		}
	}
}

func TestBlobLocationsAreValidated(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		stores  []string
		archive string
		want    string
	}{
		{[]string{"s3://a", "s3://b/c"}, "s3://d", ""},
		{[]string{"/tmp/x"}, "", "--blob-store: /tmp/x does not name a bucket"},
		{[]string{"s3://a", "s3://a/"}, "", "--blob-store repeats s3://a"},
		{[]string{"s3://a"}, "s3://a", "--blob-archive repeats s3://a"},
		{nil, "s3://", "--blob-archive: s3:// does not name a bucket"},
	} {
		cfg := Default()
		cfg.BlobStores, cfg.BlobArchive = c.stores, c.archive
		if err := cfg.checkBuckets(); c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%v, %q: %v, want %q", c.stores, c.archive, err, c.want)
		}
	}
}
