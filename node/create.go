package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/scheduler"
)

// lookAround is how long a node looks for an existing mesh before it creates one, if others may know its address: nodes that miss
// a member call on its address every three seconds.
const lookAround = 6 * time.Second

// createMesh creates a mesh with this node alone, if the configuration says so and the node has no state. A first machine that has lost its data
// directory is started in the same way, and must not create a second mesh (RULES.md 10). Therefore the node first looks for an existing mesh, and gives
// way to one that appears later. A node on loopback without --join begins at once, because no other node knows its address.
func (n *Node) createMesh(ctx context.Context) error {
	if !n.cfg.createsAlone() {
		return nil
	}
	if !n.host.HasState() && Loopback(n.cfg.BindAddress()) && len(n.cfg.Join) == 0 {
		if err := n.createNow(); err != nil {
			return err
		}
	}
	n.wg.Go(func() {
		if !n.host.HasState() {
			n.log.Info("looking for an existing mesh before a new one is created", "for", lookAround)
			if !n.alone(ctx, lookAround) {
				return
			}
			if n.gossip.Foreign() {
				n.halt(errors.New("nodes of a mesh with another secret call this machine by its address, so it was probably a member whose disk was replaced, and no new mesh was created: join them with --join and a join token ('coflux join-token' there makes one), or choose another --gossip-port for a new mesh"))
				return
			}
			if err := n.createNow(); err != nil {
				n.halt(err)
				return
			}
		}
		n.giveWay(ctx)
	})
	return nil
}

// alone is true if no node with state appears within a time.
func (n *Node) alone(ctx context.Context, within time.Duration) bool {
	for end := time.Now().Add(within); time.Now().Before(end); {
		if n.host.SeesState() {
			n.log.Warn("nodes of an existing mesh are here: this node joins them and creates no new mesh")
			return false
		}
		if !clock.Pause(ctx, 100*time.Millisecond) {
			return false
		}
	}
	return true
}

func (n *Node) createNow() error {
	if err := n.host.Bootstrap(); errors.Is(err, consensus.ErrHeldState) {
		return nil // an existing mesh has taken the node in meanwhile
	} else if err != nil {
		return err
	}
	n.log.Info("a new mesh was created", "cluster", n.host.ClusterID())
	if n.cfg.Created != nil && !Loopback(n.cfg.BindAddress()) {
		n.wg.Go(func() { n.invite(n.life) })
	}
	return nil
}

// Invitation has everything that people need to use a mesh that was just created.
type Invitation struct {
	JoinToken string
	// AdminToken is "" if clients need none.
	AdminToken string
	// JoinAddress is for --join, and URL for browsers and clients.
	JoinAddress, URL string
	// Uses and For are how many machines may join with the token, and for how long.
	Uses int
	For  time.Duration
}

// invite makes the first join token of a mesh.
func (n *Node) invite(ctx context.Context) {
	token := trust.NewToken(trust.JoinPrefix, n.keys.Mesh())
	self, _ := n.gossip.Lookup(n.dir.Identity().NodeID)
	i := Invitation{JoinToken: token.Text(), JoinAddress: self.GossipAddr, URL: n.URL(), Uses: api.JoinUses, For: api.JoinFor}
	if token, err := keys.FirstToken(n.keys.Now()); err == nil && n.cfg.secured() {
		i.AdminToken = token.Text()
	}
	for {
		reply, err := n.router.Decide(ctx, &scheduler.CreateJoinToken{Hash: token.Hash(), Uses: i.Uses, For: i.For.Milliseconds()})
		if err == nil && reply.Err == nil {
			n.cfg.Created(i)
			return
		}
		if !clock.Pause(ctx, time.Second) {
			return
		}
	}
}

// giveWay stops this node if it is alone in a mesh that it created although there was an older one. The runs that were submitted to it stay in its data
// directory.
func (n *Node) giveWay(ctx context.Context) {
	told := false
	for clock.Pause(ctx, time.Second) {
		older, found := n.host.Rival()
		if !found {
			continue
		}
		runs := n.store.View().AnyRun()
		if yields(runs, older.Voters) {
			n.halt(n.secondMesh(older, runs))
			return
		}
		if !told {
			n.log.Error("there are two meshes with one secret, and this one holds runs; stop one of them", "cluster", n.host.ClusterID(), "other", older.Cluster)
		}
		told = true
	}
}

// yields tells whether the only node of a mesh gives way to an older mesh. A mesh with runs yields only to one of several voters:
// the other may be one that was created by mistake on a machine whose clock is wrong.
func yields(runs bool, voters int) bool { return !runs || voters > 1 }

func (n *Node) secondMesh(older consensus.Rival, runs bool) error {
	join := "HOST:PORT"
	if m, ok := n.gossip.Lookup(older.Node); ok {
		join = m.GossipAddr
	}
	kept := "it holds no runs"
	if runs {
		kept = "the runs that were submitted to it stay in that directory"
	}
	return fmt.Errorf("this node created the mesh %s, but there is an older one with the same secret, %s; move the data directory %s away and start the node again with --join %s; %s",
		n.host.ClusterID(), older.Cluster, n.dir.Path(), join, kept)
}
