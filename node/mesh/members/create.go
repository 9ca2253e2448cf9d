package members

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/node/internal/clock"
)

// discoveryPeriod is how long a node waits to discover an existing mesh before it creates one, if
// other nodes may have its address. Nodes probe the address of a missing member every three
// seconds.
const discoveryPeriod = 6 * time.Second

// Creator creates a single-node mesh for a node without state. A first machine that has lost its
// data directory is started the same way and must not create a second mesh (node/RULES.md 10), so
// the node first tries to discover an existing mesh, and yields to one that appears later.
type Creator struct {
	Table     *Table
	Halt      func(error) // stops the node
	OnCreated func()      // called once this node has created a mesh
}

// Run creates the mesh unless the node has state or discovers another mesh. It then watches for an
// older mesh until ctx is done.
func (c *Creator) Run(ctx context.Context) {
	if !c.Table.Host.HasState() {
		c.Table.Log.Info("looking for an existing mesh before creating a new one", "for", discoveryPeriod)
		if !c.confirmNoMeshExists(ctx, discoveryPeriod) {
			return
		}
		if c.Table.Gossip.SawForeignNodes() {
			c.Halt(
				errors.New(
					"nodes of a mesh with a different secret are contacting this machine's address, so it is probably a former member whose disk was replaced, and no new mesh was created: join them with --join and a join token (create one there with 'coflux join-token'), or choose another --gossip-port for a new mesh",
				),
			)
			return
		}
		if err := c.Bootstrap(); err != nil {
			c.Halt(err)
			return
		}
	}
	c.yieldToOlderMesh(ctx)
}

// confirmNoMeshExists waits for the given timeout, and reports whether no node with state appeared
// in that time.
func (c *Creator) confirmNoMeshExists(ctx context.Context, timeout time.Duration) bool {
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); {
		if c.Table.Host.AnyPeerHasState() {
			c.Table.Log.Warn("found nodes of an existing mesh: joining them instead of creating a new mesh")
			return false
		}
		if !clock.Sleep(ctx, 100*time.Millisecond) {
			return false
		}
	}
	return true
}

// Bootstrap creates the mesh at once.
func (c *Creator) Bootstrap() error {
	if err := c.Table.Host.Bootstrap(); errors.Is(err, consensus.ErrHeldState) {
		return nil // an existing mesh has admitted the node in the meantime
	} else if err != nil {
		return err
	}
	c.Table.Log.Info("a new mesh was created", "cluster", c.Table.Host.ClusterID())
	c.OnCreated()
	return nil
}

// yieldToOlderMesh stops this node if it is the only member of a mesh that it created while an
// older mesh already existed. Runs submitted to it remain in its data directory.
func (c *Creator) yieldToOlderMesh(ctx context.Context) {
	logged := false
	for clock.Sleep(ctx, time.Second) {
		older, found := c.Table.Host.FindOlderCluster()
		if !found {
			continue
		}
		hasRuns := c.Table.Store.View().HasRuns()
		if shouldYield(hasRuns, older.Voters) {
			c.Halt(c.secondMeshError(older, hasRuns))
			return
		}
		if !logged {
			c.Table.Log.Error(
				"two meshes share the same secret, and this one has runs; stop one of them",
				"cluster",
				c.Table.Host.ClusterID(),
				"other",
				older.Cluster,
			)
		}
		logged = true
	}
}

// shouldYield reports whether the only node of a mesh yields to an older mesh. A mesh with runs
// yields only to one with several voters, because the other may have been created by mistake on a
// machine with a wrong clock.
func shouldYield(hasRuns bool, voters int) bool { return !hasRuns || voters > 1 }

func (c *Creator) secondMeshError(older consensus.OlderCluster, hasRuns bool) error {
	join := "HOST:PORT"
	if m, ok := c.Table.Gossip.Lookup(older.Node); ok {
		join = m.GossipAddr
	}
	runsNote := "it contains no runs"
	if hasRuns {
		runsNote = "the runs that were submitted to it remain in that directory"
	}
	return fmt.Errorf("this node created mesh %s, but older mesh %s has the same secret; move the data directory %s aside and restart the node with --join %s; %s",
		c.Table.Host.ClusterID(), older.Cluster, c.Table.Dir, join, runsNote)
}
