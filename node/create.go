package node

import (
	"context"
	"time"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/machines"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/node/mesh/members"
	"github.com/coflux-mesh/coflux/scheduler/auth"
)

// createMesh creates a single-node mesh if the configuration calls for it and the node has no state.
func (n *Node) createMesh(ctx context.Context) error {
	if !n.cfg.SelfBootstraps() {
		return nil
	}
	creator := &members.Creator{Table: n.members, Halt: n.halt, OnCreated: n.onCreated}
	// No other node has the address of a node on loopback without --join, so it starts immediately.
	if !n.host.HasState() && config.IsLoopback(n.cfg.BindAddress()) && len(n.cfg.Join) == 0 {
		if err := creator.Bootstrap(); err != nil {
			return err
		}
	}
	n.wg.Go(func() { creator.Run(ctx) })
	return nil
}

func (n *Node) onCreated() {
	if n.cfg.OnCreated != nil && !config.IsLoopback(n.cfg.BindAddress()) {
		n.wg.Go(func() { n.announceNewMesh(n.lifetimeCtx) })
	}
}

// announceNewMesh creates the first join token of a mesh.
func (n *Node) announceNewMesh(ctx context.Context) {
	token := trust.NewToken(trust.JoinPrefix, n.keys.Fingerprint())
	self, _ := n.gossip.Lookup(n.dir.Identity().NodeID)
	instructions := config.JoinInstructions{
		JoinToken:   token.Text(),
		JoinAddress: self.GossipAddr,
		URL:         n.URL(),
		Uses:        machines.DefaultJoinUses,
		TTL:         machines.DefaultJoinTTL,
	}
	if token, err := keys.FirstToken(n.keys.Current()); err == nil && n.cfg.Secured() {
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
