package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/machines"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/scheduler/auth"
)

// discoveryPeriod is how long a node waits to discover an existing mesh before it creates one, if
// other nodes may have its address. Nodes probe the address of a missing member every three
// seconds.
const discoveryPeriod = 6 * time.Second

// createMesh creates a single-node mesh if the configuration calls for it and the node has no
// state. A first machine that has lost its data directory is started the same way and must not
// create a second mesh (RULES.md 10), so the node first tries to discover an existing mesh, and
// yields to one that appears later. A node on loopback without --join starts immediately, because
// no other node has its address.
func (n *Node) createMesh(ctx context.Context) error {
	if !n.cfg.selfBootstraps() {
		return nil
	}
	if !n.host.HasState() && IsLoopback(n.cfg.BindAddress()) && len(n.cfg.Join) == 0 {
		if err := n.bootstrapMesh(); err != nil {
			return err
		}
	}
	n.wg.Go(func() {
		if !n.host.HasState() {
			n.log.Info("looking for an existing mesh before creating a new one", "for", discoveryPeriod)
			if !n.confirmNoMeshExists(ctx, discoveryPeriod) {
				return
			}
			if n.gossip.SawForeignNodes() {
				n.halt(errors.New("nodes of a mesh with a different secret are contacting this machine's address, so it is probably a former member whose disk was replaced, and no new mesh was created: join them with --join and a join token (create one there with 'coflux join-token'), or choose another --gossip-port for a new mesh"))
				return
			}
			if err := n.bootstrapMesh(); err != nil {
				n.halt(err)
				return
			}
		}
		n.yieldToOlderMesh(ctx)
	})
	return nil
}

// confirmNoMeshExists waits for the given timeout, and reports whether no node with state appeared
// in that time.
func (n *Node) confirmNoMeshExists(ctx context.Context, timeout time.Duration) bool {
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); {
		if n.host.AnyPeerHasState() {
			n.log.Warn("found nodes of an existing mesh: joining them instead of creating a new mesh")
			return false
		}
		if !clock.Sleep(ctx, 100*time.Millisecond) {
			return false
		}
	}
	return true
}

func (n *Node) bootstrapMesh() error {
	if err := n.host.Bootstrap(); errors.Is(err, consensus.ErrHeldState) {
		return nil // an existing mesh has admitted the node in the meantime
	} else if err != nil {
		return err
	}
	n.log.Info("a new mesh was created", "cluster", n.host.ClusterID())
	if n.cfg.OnCreated != nil && !IsLoopback(n.cfg.BindAddress()) {
		n.wg.Go(func() { n.announceNewMesh(n.lifetimeCtx) })
	}
	return nil
}

// JoinInstructions holds what users need to access a newly created mesh.
type JoinInstructions struct {
	JoinToken string
	// AdminToken is "" if clients need none.
	AdminToken string
	// JoinAddress is for --join, and URL for browsers and clients.
	JoinAddress, URL string
	// Uses is how many machines may join with the token, and TTL is how long it is valid.
	Uses int
	TTL  time.Duration
}

// announceNewMesh creates the first join token of a mesh.
func (n *Node) announceNewMesh(ctx context.Context) {
	token := trust.NewToken(trust.JoinPrefix, n.keys.Fingerprint())
	self, _ := n.gossip.Lookup(n.dir.Identity().NodeID)
	instructions := JoinInstructions{JoinToken: token.Text(), JoinAddress: self.GossipAddr, URL: n.URL(), Uses: machines.DefaultJoinUses, TTL: machines.DefaultJoinTTL}
	if token, err := keys.FirstToken(n.keys.Current()); err == nil && n.cfg.secured() {
		instructions.AdminToken = token.Text()
	}
	for {
		reply, err := n.router.Decide(ctx, &auth.CreateJoinToken{Hash: token.Hash(), Uses: instructions.Uses, For: instructions.TTL.Milliseconds()})
		if err == nil && reply.Err == nil {
			n.cfg.OnCreated(instructions)
			return
		}
		if !clock.Sleep(ctx, time.Second) {
			return
		}
	}
}

// yieldToOlderMesh stops this node if it is the only member of a mesh that it created while an
// older mesh already existed. Runs submitted to it remain in its data directory.
func (n *Node) yieldToOlderMesh(ctx context.Context) {
	logged := false
	for clock.Sleep(ctx, time.Second) {
		older, found := n.host.FindOlderCluster()
		if !found {
			continue
		}
		hasRuns := n.store.View().HasRuns()
		if shouldYield(hasRuns, older.Voters) {
			n.halt(n.secondMeshError(older, hasRuns))
			return
		}
		if !logged {
			n.log.Error("two meshes share the same secret, and this one has runs; stop one of them", "cluster", n.host.ClusterID(), "other", older.Cluster)
		}
		logged = true
	}
}

// shouldYield reports whether the only node of a mesh yields to an older mesh. A mesh with runs
// yields only to one with several voters, because the other may have been created by mistake on a
// machine with a wrong clock.
func shouldYield(hasRuns bool, voters int) bool { return !hasRuns || voters > 1 }

func (n *Node) secondMeshError(older consensus.OlderCluster, hasRuns bool) error {
	join := "HOST:PORT"
	if m, ok := n.gossip.Lookup(older.Node); ok {
		join = m.GossipAddr
	}
	runsNote := "it contains no runs"
	if hasRuns {
		runsNote = "the runs that were submitted to it remain in that directory"
	}
	return fmt.Errorf("this node created mesh %s, but older mesh %s has the same secret; move the data directory %s aside and restart the node with --join %s; %s",
		n.host.ClusterID(), older.Cluster, n.dir.Path(), join, runsNote)
}
