package members

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
)

// VersionGuard keeps a node apart from nodes that are older than the previous release
// (node/RULES.md 19).
type VersionGuard struct {
	Table     *Table
	Router    *peers.Router
	Halt      func(error) // stops the node
	StartedAt time.Time   // when gossip was started
}

// Run logs each older node that appears, and stops this node if it has entered a mesh
// that still belongs to them.
func (g *VersionGuard) Run(ctx context.Context) {
	changed, cancel := g.Table.Gossip.Subscribe()
	defer cancel()
	ticker := time.NewTicker(announceInterval)
	defer ticker.Stop()
	logged := map[string]string{} // the boot of each node
	isAdmitted := false           // it has seen a leader while no older node was running
	for {
		leaderID, _, _ := g.Table.Host.Leader()
		leader, hasLeader := g.Table.Gossip.Lookup(leaderID)
		older := g.OlderNodes()
		isAdmitted = isAdmitted || (hasLeader && len(older) == 0)
		if len(older) > 0 && (leader.IsRefused || (!isAdmitted && g.IsInOlderMesh(ctx, hasLeader))) {
			g.Halt(olderNodeError(older[0]))
			return
		}
		for _, m := range older {
			if logged[m.ID] != m.Boot {
				logged[m.ID] = m.Boot
				g.Table.Log.Error("refusing a node", "error", olderNodeError(m))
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

// IsInOlderMesh reports whether it is certain that the mesh still accepts older nodes.
func (g *VersionGuard) IsInOlderMesh(ctx context.Context, hasLeader bool) bool {
	if !g.Table.Host.HasState() { // stop before an older leader adds this node
		hasState := func(m gossip.Member) bool { return m.HasState }
		isNewerMember := func(m gossip.Member) bool { return m.HasState && !m.IsRefused }
		if slices.ContainsFunc(g.OlderNodes(), hasState) &&
			!slices.ContainsFunc(g.Table.Gossip.Members(), isNewerMember) {
			return true
		}
	}
	if !hasLeader {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, announceInterval)
	defer cancel()
	view, err := g.Router.LinearizableView(ctx)
	return err == nil && state.IsUnsupported(view.StoredSchema())
}

// CheckOlderNodes keeps a new leader from committing the baseline, which older nodes cannot read,
// while any of them may be running.
func (g *VersionGuard) CheckOlderNodes(v *state.View) error {
	if older := g.OlderNodes(); len(older) > 0 {
		err := olderNodeError(older[0])
		g.Halt(err)
		return err
	}
	for m := range v.Members() {
		_, isSeen := g.Table.Gossip.Lookup(m.ID)
		if !isSeen && !m.Removed && state.IsUnsupported(m.Schema) && time.Since(g.StartedAt) < discoveryPeriod {
			return errors.New("node " + m.Name + " may still run an older version")
		}
	}
	return nil
}

// OlderNodes returns the running nodes that are too old, except those of other meshes.
func (g *VersionGuard) OlderNodes() []gossip.Member {
	cluster := g.Table.Host.ClusterID()
	return slices.DeleteFunc(g.Table.Gossip.Members(), func(m gossip.Member) bool {
		isForeign := cluster != "" && m.ClusterID != "" && m.ClusterID != cluster
		return !m.IsRefused || isForeign || g.Table.Removed(m.ID)
	})
}

func olderNodeError(m gossip.Member) error {
	return &state.UnsupportedVersionError{Who: "node " + m.Name, Version: state.DescribeOlderRelease(m.Schema)}
}
