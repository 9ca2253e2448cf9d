package members

import (
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/hashicorp/go-hclog"
)

// awayAfter is how long a node must be away before the member table says so. A restart takes less time.
const awayAfter = scheduler.AwayAfter * time.Millisecond

// Table is what a node knows of the nodes of its mesh. Gossip says which are there, Raft says which vote, and the state says which belong to the mesh.
type Table struct {
	Self   string // the id of this node
	Dir    string // the data directory
	Store  *state.Store
	Gossip *gossip.Gossip
	Host   *consensus.Host
	Coord  *leader.Coordinator
	Log    hclog.Logger

	known []string // what KnownFile holds; of Remember
}

// PeerAddress is where a node's peer port is now, as gossip says.
func (t *Table) PeerAddress(id string) (string, bool) {
	m, ok := t.Gossip.Lookup(id)
	return m.PeerAddr, ok
}

// Others are the ids of the other live nodes.
func (t *Table) Others() (ids []string) {
	self := t.Self
	for _, id := range t.Gossip.Alive() {
		if id != self {
			ids = append(ids, id)
		}
	}
	return ids
}

// Infos gives Raft the members that gossip sees.
func (t *Table) Infos() (out []consensus.MemberInfo) {
	for _, m := range t.Gossip.Members() {
		if m.State != gossip.Gone {
			out = append(out, consensus.MemberInfo{ID: m.ID, ClusterID: m.ClusterID, HasState: m.HasState, BootstrapExpect: m.BootstrapExpect})
		}
	}
	return out
}

// Removed tells whether a node has been removed from the mesh.
func (t *Table) Removed(id string) bool {
	m := t.Store.View().Member(id)
	return m != nil && m.Removed
}

// SameNode tells whether two ids belong to nodes of one name.
func (t *Table) SameNode(old, by string) bool {
	row := t.Store.View().Member(old)
	m, ok := t.Gossip.Lookup(by)
	return ok && row != nil && m.Name != "" && m.Name == row.Name
}

// ReplaceID removes an id from the member table whose node has come back under another one.
func (t *Table) ReplaceID(old, by string) {
	l := t.Coord.Leader()
	if l == nil || t.Store.View().Member(old) == nil {
		return
	}
	_ = l.Enqueue(&scheduler.RemoveMember{ID: old}, false, func(r scheduler.Reply, err error) {
		if err == nil && r.Err == nil {
			t.Log.Info("an id was given up for good", "id", old, "node", by)
		}
	})
}

// Leaving tells whether a node is being removed.
func (t *Table) Leaving(id string) bool {
	m := t.Store.View().Member(id)
	return m != nil && m.LeavingAt > 0
}

// Leavers are the nodes that are being removed, by id, with the time when that was asked for. If a removal is cancelled and asked for again, the time is
// another one.
func Leavers(v *state.View) map[string]int64 {
	since := map[string]int64{}
	for m := range v.Members() {
		if m.LeavingAt > 0 && !m.Removed {
			since[m.ID] = m.LeavingAt
		}
	}
	return since
}

// Name is how people call a node.
func (t *Table) Name(id string) string {
	if row := t.Store.View().Member(id); row != nil && row.Name != "" {
		return row.Name
	}
	if m, ok := t.Gossip.Lookup(id); ok && m.Name != "" {
		return m.Name
	}
	return id
}

// See notes in the member table, on the leader, which nodes belong to the mesh and which of them are away. It also raises the schema number when all
// nodes have supported a higher one for long enough. since says when this node began to miss each node.
func (t *Table) See(since map[string]time.Time) {
	l := t.Coord.Leader()
	if l == nil {
		clear(since)
		return
	}
	news := append(t.Unseen(), unheard(t.Store.View(), t.Gossip.Alive(), since, time.Now())...)
	if scheduler.SchemaDue(t.Store.View(), l.LogTime()) > 0 {
		news = append(news, &scheduler.RaiseSchema{})
	}
	for _, r := range news {
		_ = l.Enqueue(r, false, func(scheduler.Reply, error) {})
	}
}

// Unseen gives requests for the nodes of the mesh that gossip knows and the member table does not.
func (t *Table) Unseen() []scheduler.Request {
	cluster, servers := t.Host.ClusterID(), t.Host.Servers()
	members := slices.DeleteFunc(t.Gossip.Members(), func(m gossip.Member) bool {
		return m.ClusterID != cluster && !slices.ContainsFunc(servers, func(s consensus.Server) bool { return s.ID == m.ID })
	})
	return sightings(t.Store.View(), members)
}

func sightings(v *state.View, members []gossip.Member) (news []scheduler.Request) {
	for _, m := range members {
		row := v.Member(m.ID)
		if m.State == gossip.Gone || m.Name == "" || row != nil && row.Removed {
			continue
		}
		if row == nil || row.Name != m.Name || row.Version != m.Version || row.Schema != m.Schema || row.AwaySince > 0 {
			news = append(news, &scheduler.SeeMember{ID: m.ID, Name: m.Name, Version: m.Version, Schema: m.Schema})
		}
	}
	return news
}

// unheard gives requests for the members that have been away for a while without a note in the member table.
func unheard(v *state.View, alive []string, since map[string]time.Time, now time.Time) (news []scheduler.Request) {
	for row := range v.Members() {
		switch {
		case slices.Contains(alive, row.ID):
			delete(since, row.ID)
		case row.Removed || row.AwaySince > 0:
		case since[row.ID].IsZero():
			since[row.ID] = now
		case now.Sub(since[row.ID]) >= awayAfter:
			news = append(news, &scheduler.SeeMember{ID: row.ID, Away: true})
		}
	}
	return news
}

// awayFor is how long blobs are kept because a node is away. After that time, a blob that only this node's log lines refer to is lost.
const awayFor = 24 * time.Hour

// Present gives the live nodes. complete tells whether they include every node that holds data: the members of the member table, and nodes of Raft's
// configuration that are not in the table yet.
func (t *Table) Present() (nodes []string, complete bool) {
	alive, view := slices.DeleteFunc(append(t.Others(), t.Self), t.Removed), t.Store.View()
	now := view.Time()
	if l := t.Coord.Leader(); l != nil {
		now = l.LogTime()
	}
	for _, s := range t.Host.Servers() {
		if view.Member(s.ID) == nil && !slices.Contains(alive, s.ID) {
			return alive, false
		}
	}
	return alive, len(missed(view, alive, now)) == 0
}

// missed gives the members that are away and may come back with data, so not those that were removed or have been away for long.
func missed(v *state.View, alive []string, now int64) (ids []string) {
	for m := range v.Members() {
		long := m.AwaySince > 0 && now-m.AwaySince >= awayFor.Milliseconds()
		if !m.Removed && !long && !slices.Contains(alive, m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// Holders gives the live nodes that are to keep copies of blobs, by id, so not those that are being removed.
func (t *Table) Holders() []string {
	ids := slices.DeleteFunc(append(t.Others(), t.Self), t.Leaving)
	slices.Sort(ids)
	return ids
}
