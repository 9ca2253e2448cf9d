package node

import (
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit"
)

func TestTestNodeUsesNewestSchema(t *testing.T) {
	t.Parallel()
	cfg, _ := testNodeConfig(t.TempDir(), "test")
	n := startNode(t, "test", func(c *Config) { *c = cfg })
	testkit.Eventually(t, 30*time.Second, "the newest schema is committed", func() bool {
		return state.Supported.Latest().Committed(n.store.View())
	})
}

func TestTestNodesShareNoCredentials(t *testing.T) {
	seen := map[string]bool{}
	for range 2 {
		cfg, token := testNodeConfig(t.TempDir(), "test")
		if cfg.Secret == "" {
			t.Fatal("a test node would use the secret of the user's own nodes")
		}
		secrets, err := cfg.MeshSecrets()
		if err != nil {
			t.Fatal(err)
		}
		seen[secrets.Text()], seen[token] = true, true
	}
	if len(seen) != 4 {
		t.Error("two test nodes have the same secret or token")
	}
}
