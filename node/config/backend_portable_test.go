//go:build !linux || portable

package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/mesh/members"
)

func TestOnlyLoopback(t *testing.T) {
	t.Parallel()
	remoteMesh := t.TempDir()
	if err := os.WriteFile(filepath.Join(remoteMesh, members.KnownPeersFile), []byte(`["192.0.2.1:7946"]`), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, change := range map[string]func(*Config){
		"--bind 0.0.0.0 is not a loopback address":        func(c *Config) { c.Bind = "0.0.0.0" },
		"--advertise example.com is not a loopback":       func(c *Config) { c.Advertise = "example.com" },
		"--join 192.0.2.1:7946 is not a loopback address": func(c *Config) { c.Join = []string{"127.0.0.1:1", "192.0.2.1:7946"} },
		"belongs to a mesh on other machines":             func(c *Config) { c.DataDir = remoteMesh },
		"--executor fork needs a node on Linux":           func(c *Config) { c.Executor = "fork" },
		"--run-as: only a node on Linux":                  func(c *Config) { c.RunAs = "nobody" },
		"--memory-reserve: only a node on Linux":          func(c *Config) { c.MemoryReserve = "256M" },
	} {
		c := Default()
		change(&c)
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	for address, isRefused := range map[string]bool{"0.0.0.0:8777": true, ":8777": true, "127.0.0.1:8777": false} {
		if err := CheckListenAddress("--listen", address); (err != nil) != isRefused {
			t.Errorf("--listen %s: %v", address, err)
		}
	}
	c := Default()
	c.Bind, c.Advertise, c.Join = "::1", "localhost", []string{"127.0.0.1:7946"}
	if err := c.Validate(); err != nil {
		t.Error(err)
	}
}
