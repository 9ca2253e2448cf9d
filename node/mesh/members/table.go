package members

import (
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/hashicorp/go-hclog"
)

// unreachableAfter is how long a node must be unreachable before the member table marks it as
// offline. A restart takes less time.
const unreachableAfter = membership.UnreachableAfter * time.Millisecond

// Table is a node's view of mesh membership. Gossip determines which nodes are alive, Raft
// determines which of them vote, and the replicated state records which belong to the mesh.
type Table struct {
	Self   string // this node's ID
	Dir    string // the data directory
	Store  *state.Store
	Gossip *gossip.Gossip
	Host   *consensus.Host
	Coord  *leader.Coordinator
	Log    hclog.Logger

	known []string // contents of KnownPeersFile; owned by SaveAddresses
}

// PeerAddress returns the current address of a node's peer port, according to gossip.
func (t *Table) PeerAddress(id string) (string, bool) {
	m, ok := t.Gossip.Lookup(id)
	return m.PeerAddr, ok
}

// LivePeers returns the IDs of the other live nodes.
func (t *Table) LivePeers() (ids []string) {
	self := t.Self
	for _, id := range t.Gossip.Alive() {
		if id != self {
			ids = append(ids, id)
		}
	}
	return ids
}

// MemberInfos returns the members that gossip lists as present, for use by Raft.
func (t *Table) MemberInfos() (out []consensus.MemberInfo) {
	for _, m := range t.Gossip.Members() {
		if m.State != gossip.Gone {
			out = append(out, consensus.MemberInfo{ID: m.ID, ClusterID: m.ClusterID, HasState: m.HasState, BootstrapExpect: m.BootstrapExpect})
		}
	}
	return out
}

// Removed reports whether a node has been removed from the mesh.
func (t *Table) Removed(id string) bool {
	m := t.Store.View().Member(id)
	return m != nil && m.Removed
}

// SameNode reports whether two IDs belong to nodes with the same name.
func (t *Table) SameNode(oldID, newID string) bool {
	row := t.Store.View().Member(oldID)
	m, ok := t.Gossip.Lookup(newID)
	return ok && row != nil && m.Name != "" && m.Name == row.Name
}

// ReplaceID removes oldID from the member table after its node has rejoined as newID.
func (t *Table) ReplaceID(oldID, newID string) {
	l := t.Coord.Leader()
	if l == nil || t.Store.View().Member(oldID) == nil {
		return
	}
	_ = l.Enqueue(&membership.RemoveMember{ID: oldID}, false, func(r core.Reply, err error) {
		if err == nil && r.Err == nil {
			t.Log.Info("permanently retired a node ID", "id", oldID, "node", newID)
		}
	})
}

// Leaving reports whether a node is being removed.
func (t *Table) Leaving(id string) bool {
	m := t.Store.View().Member(id)
	return m != nil && m.LeavingAt > 0
}

// LeavingNodes returns the time at which removal was requested for each node that is being removed,
// by ID. If a removal is cancelled and requested again, the time changes.
func LeavingNodes(v *state.View) map[string]int64 {
	since := map[string]int64{}
	for m := range v.Members() {
		if m.LeavingAt > 0 && !m.Removed {
			since[m.ID] = m.LeavingAt
		}
	}
	return since
}

// Name returns the display name of a node.
func (t *Table) Name(id string) string {
	if row := t.Store.View().Member(id); row != nil && row.Name != "" {
		return row.Name
	}
	if m, ok := t.Gossip.Lookup(id); ok && m.Name != "" {
		return m.Name
	}
	return id
}

// Reconcile, on the leader, records in the member table which nodes belong to the mesh and which of
// them are offline. It also raises the schema number once all nodes have supported a higher one for
// long enough. missingSince holds the time at which this node first found each node missing.
func (t *Table) Reconcile(missingSince map[string]time.Time) {
	l := t.Coord.Leader()
	if l == nil {
		clear(missingSince)
		return
	}
	requests := append(t.PendingUpdates(), offlineUpdates(t.Store.View(), t.Gossip.Alive(), missingSince, time.Now())...)
	if membership.SchemaDue(t.Store.View(), l.LogTime()) > 0 {
		requests = append(requests, &membership.RaiseSchema{})
	}
	for _, r := range requests {
		_ = l.Enqueue(r, false, func(core.Reply, error) {})
	}
}

// PendingUpdates returns requests that record the nodes of the mesh that are known to gossip but
// not to the member table.
func (t *Table) PendingUpdates() []core.Request {
	cluster, servers := t.Host.ClusterID(), t.Host.Servers()
	members := slices.DeleteFunc(t.Gossip.Members(), func(m gossip.Member) bool {
		return m.ClusterID != cluster && !slices.ContainsFunc(servers, func(s consensus.Server) bool { return s.ID == m.ID })
	})
	return memberUpdates(t.Store.View(), members)
}

func memberUpdates(v *state.View, members []gossip.Member) (requests []core.Request) {
	for _, m := range members {
		row := v.Member(m.ID)
		if m.State == gossip.Gone || m.Name == "" || row != nil && row.Removed {
			continue
		}
		if row == nil || row.Name != m.Name || row.Version != m.Version || row.Schema != m.Schema || row.MemoryLimit != m.MemoryLimit || row.UnreachableSince > 0 {
			requests = append(requests, &membership.RecordMember{ID: m.ID, Name: m.Name, Version: m.Version, Schema: m.Schema, MemoryLimit: m.MemoryLimit})
		}
	}
	return requests
}

// offlineUpdates returns requests for the members that have been unreachable for unreachableAfter
// but are not yet marked as offline in the member table.
func offlineUpdates(v *state.View, alive []string, missingSince map[string]time.Time, now time.Time) (requests []core.Request) {
	for row := range v.Members() {
		switch {
		case slices.Contains(alive, row.ID):
			delete(missingSince, row.ID)
		case row.Removed || row.UnreachableSince > 0:
		case missingSince[row.ID].IsZero():
			missingSince[row.ID] = now
		case now.Sub(missingSince[row.ID]) >= unreachableAfter:
			requests = append(requests, &membership.RecordMember{ID: row.ID, Away: true})
		}
	}
	return requests
}

// offlineRetention is how long the buckets keep their blobs because a node is offline. After that, a
// blob is lost if only that node's log lines refer to it, and the node has dropped its copy.
const offlineRetention = 24 * time.Hour

// LiveNodes returns the live nodes. complete reports whether they include every node that holds
// data: the members in the member table, and the nodes in the Raft configuration that are not in
// the table yet.
func (t *Table) LiveNodes() (nodes []string, complete bool) {
	alive, view := slices.DeleteFunc(append(t.LivePeers(), t.Self), t.Removed), t.Store.View()
	now := view.Time()
	if l := t.Coord.Leader(); l != nil {
		now = l.LogTime()
	}
	for _, s := range t.Host.Servers() {
		if view.Member(s.ID) == nil && !slices.Contains(alive, s.ID) {
			return alive, false
		}
	}
	return alive, len(awaitedMembers(view, alive, now)) == 0
}

// awaitedMembers returns the members that are offline and may come back with data. It excludes
// members that were removed or have been offline for offlineRetention.
func awaitedMembers(v *state.View, alive []string, now int64) (ids []string) {
	for m := range v.Members() {
		expired := m.UnreachableSince > 0 && now-m.UnreachableSince >= offlineRetention.Milliseconds()
		if !m.Removed && !expired && !slices.Contains(alive, m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// Holders returns the sorted IDs of the live nodes that should keep copies of blobs. It excludes
// nodes that are being removed.
func (t *Table) Holders() []string {
	ids := slices.DeleteFunc(append(t.LivePeers(), t.Self), t.Leaving)
	slices.Sort(ids)
	return ids
}

// SupportedPeerAddress is like PeerAddress, but omits older nodes. Only Raft contacts
// them, so that they stop at the first entry that they cannot read.
func (t *Table) SupportedPeerAddress(id string) (string, bool) {
	m, ok := t.Gossip.Lookup(id)
	if !ok || m.IsRefused {
		return "", false
	}
	return m.PeerAddr, true
}

// NumVoters returns the current number of voters.
func (t *Table) NumVoters() (voters int) {
	for _, s := range t.Host.Servers() {
		if s.Voter {
			voters++
		}
	}
	return voters
}
