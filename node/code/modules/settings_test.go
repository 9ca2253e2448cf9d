package modules

import (
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/node/agent/values"
)

// A configurable size threshold determines which values are stored inline in the state.
func TestBlobThreshold(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		config Settings
		size   int // the largest inline value
	}{{Settings{}, 0}, {Settings{Adapter: []string{"x"}}, 100}, {Settings{Adapter: []string{"x"}, BlobThreshold: 7}, 7}, {Settings{BlobThreshold: values.MaxInline}, values.MaxInline}} {
		if got := c.config.Threshold(); got != c.size {
			t.Errorf("%+v: Threshold() = %d, want %d", c.config, got, c.size)
		}
	}
	for _, n := range []int{-1, values.MaxInline + 1} {
		c := Settings{Name: "n", Project: "p", Workspace: "w", Concurrency: 1, Linger: DefaultLinger, BlobThreshold: n}
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "--blob-threshold") {
			t.Errorf("a threshold of %d was accepted", n)
		}
	}
}

// Deployed code has its own search path, so a missing --path directory is an error only for a node
// with modules of its own.
func TestMissingPath(t *testing.T) {
	t.Parallel()
	for _, repos := range [][]string{nil, {"shop"}} {
		s := Settings{Path: []string{"/no/such"}, Repos: repos, Concurrency: 1}
		if _, err := s.Pool(t.TempDir(), 0, "", hclog.NewNullLogger(), func(string) {}); (err != nil) != (repos != nil) {
			t.Errorf("with modules %v: %v", repos, err)
		}
	}
}
