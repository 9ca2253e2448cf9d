package node

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/internal/clock"
)

// The first machine loses its data directory and restarts with its old command line: it rejoins its
// mesh. If it has already created a second mesh, it stops with an explanation.
func TestSingleMeshAfterFirstMachineLosesDisk(t *testing.T) {
	t.Parallel()
	secret := transport.NewSecret()
	old := startNode(t, "old", func(c *config.Config) { c.Secret = secret.Text() })
	firstMachineConfig := func(c *config.Config) {
		c.Secret, c.NewMesh, c.Join = secret.Text(), true, []string{old.GossipAddress()}
	}
	rejoined := startNode(t, "rejoined", firstMachineConfig)
	for rejoined.host.ClusterID() == "" && clock.Sleep(t.Context(), 10*time.Millisecond) {
	}
	if got, want := rejoined.host.ClusterID(), old.host.ClusterID(); got != want {
		t.Errorf("the node belongs to mesh %s, want %s", got, want)
	}

	dir := filepath.Join(t.TempDir(), "second")
	second := startNode(t, "second", func(c *config.Config) {
		c.Secret = secret.Text()
		c.DataDir = dir
	})
	if second.host.ClusterID() == "" {
		t.Fatal("a node on loopback without --join did not create its mesh immediately")
	}
	if err := second.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	restarted := startNode(t, "second", func(c *config.Config) { firstMachineConfig(c); c.DataDir = dir })
	err := restarted.Wait()
	suggests := func(n *Node) bool { return strings.Contains(err.Error(), "--join "+n.GossipAddress()) }
	if err == nil || !suggests(old) && !suggests(rejoined) || !strings.Contains(err.Error(), dir) {
		t.Errorf("the node stopped with %v", err)
	}
}
