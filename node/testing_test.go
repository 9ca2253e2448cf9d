package node

import (
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/testkit"
)

func TestTestNodeUsesNewestSchema(t *testing.T) {
	t.Parallel()
	cfg, _ := config.ForTestNode(t.TempDir(), "test")
	n := startNode(t, "test", func(c *config.Config) { *c = cfg })
	testkit.Eventually(t, 30*time.Second, "the newest schema is committed", func() bool {
		return state.Supported.Latest().Committed(n.store.View())
	})
}
