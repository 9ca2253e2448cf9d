package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
)

// This file keeps a node apart from nodes that are older than the previous release (RULES.md 19).

// refuseOlderNodes logs each older node that appears, and stops this node if it has entered a mesh
// that still belongs to them.
func (n *Node) refuseOlderNodes(ctx context.Context) {
	changed, cancel := n.gossip.Subscribe()
	defer cancel()
	ticker := time.NewTicker(announceInterval)
	defer ticker.Stop()
	logged := map[string]string{} // the boot of each node
	isAdmitted := false           // it has seen a leader while no older node was running
	for {
		leaderID, _, _ := n.host.Leader()
		leader, hasLeader := n.gossip.Lookup(leaderID)
		older := n.olderNodes()
		isAdmitted = isAdmitted || (hasLeader && len(older) == 0)
		if len(older) > 0 && (leader.IsRefused || (!isAdmitted && n.isInOlderMesh(ctx, hasLeader))) {
			n.halt(olderNodeError(older[0]))
			return
		}
		for _, m := range older {
			if logged[m.ID] != m.Boot {
				logged[m.ID] = m.Boot
				n.log.Error("refusing a node", "error", olderNodeError(m))
			}
		}
		select {
		case <-changed:
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// isInOlderMesh reports whether it is certain that the mesh still accepts older nodes.
func (n *Node) isInOlderMesh(ctx context.Context, hasLeader bool) bool {
	if !n.host.HasState() { // stop before an older leader adds this node
		hasState := func(m gossip.Member) bool { return m.HasState }
		isNewerMember := func(m gossip.Member) bool { return m.HasState && !m.IsRefused }
		if slices.ContainsFunc(n.olderNodes(), hasState) && !slices.ContainsFunc(n.gossip.Members(), isNewerMember) {
			return true
		}
	}
	if !hasLeader {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, announceInterval)
	defer cancel()
	view, err := n.router.LinearizableView(ctx)
	return err == nil && state.IsUnsupported(view.StoredSchema())
}

// checkOlderNodes keeps a new leader from committing the baseline, which older nodes cannot read,
// while any of them may be running.
func (n *Node) checkOlderNodes(v *state.View) error {
	if older := n.olderNodes(); len(older) > 0 {
		err := olderNodeError(older[0])
		n.halt(err)
		return err
	}
	for m := range v.Members() {
		_, isSeen := n.gossip.Lookup(m.ID)
		if !isSeen && !m.Removed && state.IsUnsupported(m.Schema) && time.Since(n.startedAt) < discoveryPeriod {
			return errors.New("node " + m.Name + " may still run an older version")
		}
	}
	return nil
}

// olderNodes returns the running nodes that are too old, except those of other meshes.
func (n *Node) olderNodes() []gossip.Member {
	cluster := n.host.ClusterID()
	return slices.DeleteFunc(n.gossip.Members(), func(m gossip.Member) bool {
		isForeign := cluster != "" && m.ClusterID != "" && m.ClusterID != cluster
		return !m.IsRefused || isForeign || n.members.Removed(m.ID)
	})
}

func olderNodeError(m gossip.Member) error {
	return &state.UnsupportedVersionError{Who: "node " + m.Name, Version: state.DescribeOlderRelease(m.Schema)}
}

// supportedPeerAddress is like members.Table.PeerAddress, but omits older nodes. Only Raft contacts
// them, so that they stop at the first entry that they cannot read.
func (n *Node) supportedPeerAddress(id string) (string, bool) {
	m, ok := n.gossip.Lookup(id)
	if !ok || m.IsRefused {
		return "", false
	}
	return m.PeerAddr, true
}
