package node

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/node/testkit"
)

// startOlderNode starts the gossip of a node with the release before the baseline. cluster is "" for
// a node without state.
func startOlderNode(t *testing.T, secrets transport.Secrets, cluster string, join ...string) *gossip.Gossip {
	t.Helper()
	g, err := gossip.New(gossip.Config{
		NodeID:     "older",
		Name:       "older",
		Boot:       "1",
		Schema:     state.Baseline - 1,
		Label:      gossipLabel,
		SecretKeys: keys.GossipKeys(secrets),
		BindAddr:   "127.0.0.1",
		Join:       join,
		HasState:   cluster != "",
		ClusterID:  cluster,
		Logger:     hclog.NewNullLogger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := g.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Stop)
	return g
}

func olderNodeAddress(g *gossip.Gossip) []string {
	self, _ := g.Lookup("older")
	return []string{self.GossipAddr}
}

func awaitVersionRefusal(t *testing.T, n *Node) {
	t.Helper()
	select {
	case err := <-n.fatal:
		want := "node older runs " + state.DescribeOlderRelease(state.Baseline-1)
		if !errors.As(err, new(*state.UnsupportedVersionError)) || !strings.HasPrefix(err.Error(), want) {
			t.Fatalf("the node has stopped with %v", err)
		}
	case <-time.After(time.Minute):
		t.Fatal("the node keeps running")
	}
}

func awaitBaseline(t *testing.T, n *Node) {
	t.Helper()
	testkit.Eventually(t, time.Minute, "the baseline is committed", func() bool {
		return n.store.View().StoredSchema() == state.Baseline
	})
}

func TestNewNodeDoesNotJoinOlderNodes(t *testing.T) {
	t.Parallel()
	secrets := transport.SingleSecret(transport.NewSecret())
	older := startOlderNode(t, secrets, "cluster")
	n := startNode(t, "new", func(c *config.Config) {
		c.Secret = secrets.Text()
		c.Join = olderNodeAddress(older)
	})
	awaitVersionRefusal(t, n)
	if n.host.HasState() {
		t.Error("the node has created a mesh of its own")
	}
}

func TestOlderNodeIsNotAdmitted(t *testing.T) {
	t.Parallel()
	secrets := transport.SingleSecret(transport.NewSecret())
	n := startNode(t, "new", func(c *config.Config) { c.Secret = secrets.Text() })
	awaitBaseline(t, n)
	startOlderNode(t, secrets, "", n.GossipAddress())
	testkit.Eventually(
		t,
		time.Minute,
		"the older node is seen",
		func() bool { return len(n.versions.OlderNodes()) == 1 },
	)
	if len(n.members.MemberInfos()) != 1 || len(n.members.LivePeers()) != 0 {
		t.Error("Raft or the blob store may use the older node")
	}
	if _, ok := n.members.SupportedPeerAddress("older"); ok {
		t.Error("requests may go to the older node")
	}
	if n.versions.IsInOlderMesh(t.Context(), true) || len(n.fatal) > 0 {
		t.Error("the older node stops this one")
	}
}

func TestOlderMeshIsMigratedOnlyAfterItHasStopped(t *testing.T) {
	t.Parallel()
	const stored = state.Baseline - 2
	secrets := transport.SingleSecret(transport.NewSecret())
	first := startNode(t, "a", func(c *config.Config) { c.Secret = secrets.Text() })
	awaitBaseline(t, first)
	testkit.Eventually(t, time.Minute, "the data is that of an older mesh", func() bool {
		scratch := first.store.Scratch()
		_ = scratch.Try(func(tx *state.Tx) error {
			tx.Put(&state.Setting{Name: state.SettingSchema, Value: stored})
			tx.Put(&state.Member{ID: "older", Name: "older", Schema: state.Baseline - 1})
			return nil
		})
		entry, err := scratch.Entry(first.coord.LogTime()).Encode()
		return err == nil && first.host.Propose(t.Context(), entry) == nil
	})
	older := startOlderNode(t, secrets, first.host.ClusterID())
	restart := func(previous *Node, join []string) *Node {
		_ = previous.Stop(context.Background())
		return startNode(t, "a", func(c *config.Config) {
			c.Secret = secrets.Text()
			c.DataDir = first.cfg.DataDir
			c.Join = join
		})
	}
	second := restart(first, olderNodeAddress(older))
	awaitVersionRefusal(t, second)
	if got := second.store.View().StoredSchema(); got > stored {
		t.Errorf("schema %d was committed while an older node was running", got)
	}
	older.Stop()
	third := restart(second, nil)
	testkit.Eventually(t, time.Minute, "the node is the leader", func() bool { return third.coord.Leader() != nil })
	awaitBaseline(t, third)
}
