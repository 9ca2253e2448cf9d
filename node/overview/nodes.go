package overview

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/machines"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/mesh/members"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// List returns this node's view of the mesh. Membership comes from gossip, voting status from Raft,
// and load from each node.
func (n *Nodes) List(ctx context.Context) apitype.Nodes {
	leader, term, _ := n.Host.Leader()
	out := apitype.Nodes{
		Leader:   apitype.OrNil(leader),
		Term:     term,
		Index:    n.Store.Index(),
		Paused:   n.Store.View().Paused(),
		Insecure: n.Config.IsInsecure(),
		Nodes:    []apitype.Node{},
	}
	quorumCtx, cancel := context.WithTimeout(ctx, time.Second)
	_, err := n.Router.ReadIndex(quorumCtx)
	cancel()
	out.Quorum = err == nil
	roles := map[string]string{}
	for _, s := range n.Host.Servers() {
		roles[s.ID] = "replica"
		if s.Voter {
			roles[s.ID] = "voter"
		}
	}
	if _, ok := roles[leader]; ok {
		roles[leader] = "leader"
	}
	manifests := n.Gossip.Manifests()
	seen := map[string]bool{}
	view := n.Store.View()
	for _, m := range n.Gossip.Members() {
		seen[m.ID] = true
		if row := view.Member(m.ID); row != nil && row.Removed && m.State == gossip.Gone && roles[m.ID] == "" {
			continue
		}
		role := roles[m.ID]
		localCluster := n.Host.ClusterID()
		if role == "" && m.ClusterID != "" && m.ClusterID != localCluster && localCluster != "" {
			role = apitype.RoleOther
		}
		out.Nodes = append(out.Nodes, describeNode(m, role, manifests[m.ID]))
	}
	for id, role := range roles {
		if seen[id] {
			continue
		}
		absent := apitype.Node{ID: id, Role: role, State: "gone", Modules: []apitype.NodeModule{}}
		if row := view.Member(id); row != nil {
			absent.Name = row.Name
			absent.Version = row.Version
		}
		out.Nodes = append(out.Nodes, absent)
	}
	for i := range out.Nodes {
		out.Nodes[i].Past = isDeparted(view.Member(out.Nodes[i].ID), out.Nodes[i], time.Now())
	}
	out.Drains = machines.Drains(n.Store.View())
	if d := view.Downgrade(); d.Release != "" {
		out.Downgrade = &apitype.Downgrade{Version: d.Release, Possible: d.Possible, Until: membership.DowngradeDeadline(view, d)}
	}
	out.Nodes = withResources(view, markOutOfContact(view, out.Nodes))
	slices.SortFunc(out.Nodes, func(x, y apitype.Node) int {
		return cmp.Or(strings.Compare(x.Name, y.Name), strings.Compare(x.ID, y.ID))
	})
	health := n.Health.Current(ctx)
	out.Survives, out.Standing = health.Survives, health.Text
	for i := range out.Nodes {
		out.Nodes[i].Leaving = health.Leaving[out.Nodes[i].ID]
	}
	var wg sync.WaitGroup
	wg.Go(func() { out.Workers = n.listWorkers(ctx, view) })
	out.Faults = n.queryLoad(ctx, out.Nodes)
	wg.Wait()
	if !out.Quorum && slices.ContainsFunc(out.Nodes, func(node apitype.Node) bool { return node.DiskFull }) {
		out.FullDisks = n.VoterDisks.Full(ctx)
	}
	return out
}

// departedAfter is how long a non-voting node may be absent before lists omit it.
const departedAfter = 24 * time.Hour

// isDeparted reports whether a node was probably a container or machine that will not return.
func isDeparted(row *state.Member, n apitype.Node, now time.Time) bool {
	return row != nil && row.UnreachableSince > 0 && n.State == "gone" && (n.Role == "replica" || n.Role == "none") && now.Sub(time.UnixMilli(row.UnreachableSince)) > departedAfter
}

// markOutOfContact marks the nodes that are out of contact while running executions. It also adds
// any such nodes that gossip no longer lists.
func markOutOfContact(view *state.View, nodes []apitype.Node) []apitype.Node {
	for s := range view.Sessions() {
		if s.UnresponsiveSince == 0 || s.State == state.SessionLost {
			continue
		}
		i := slices.IndexFunc(nodes, func(n apitype.Node) bool { return n.ID == s.Node })
		if i < 0 {
			i = len(nodes)
			nodes = append(nodes, apitype.Node{ID: s.Node, Name: s.NodeName, Role: "none", State: "gone", Modules: []apitype.NodeModule{}})
		}
		nodes[i].SilentSince = &s.UnresponsiveSince
	}
	return nodes
}

// withResources adds information from the nodes' sessions: resources and their usage, tags,
// drain status, and workflows that block new runs.
func withResources(view *state.View, nodes []apitype.Node) []apitype.Node {
	allocations, blocking := placement.NewAllocations(view), why.NewExplainer(view).BlockingWorkflows()
	for i := range nodes {
		for s := range view.SessionsByNode(nodes[i].ID) {
			if s.State != state.SessionLost {
				nodes[i].Resources = machines.SessionResources(s, allocations)
				nodes[i].Provides = s.Provides
				if !s.IsSecondary() { // that also drains when it is idle
					nodes[i].Draining = s.State == state.SessionDraining && !s.Drained
				}
				nodes[i].BlockingWorkflows += blocking[s.ID]
			}
		}
	}
	return nodes
}

func describeNode(m gossip.Member, role string, manifest []byte) apitype.Node {
	if role == "" {
		role = "none"
	}
	node := apitype.Node{
		ID:      m.ID,
		Name:    m.Name,
		Address: m.GossipAddr,
		HTTP:    m.HTTPAddr,
		Peer:    m.PeerAddr,
		Role:    role,
		State:   m.State.String(),
		Version: m.Version,
		Self:    m.Self,
		Since:   m.Since.UnixMilli(),
		Modules: []apitype.NodeModule{},
	}
	modules.Describe(manifest, &node)
	return node
}

// Loads returns the IDs and names of the nodes and workers, with what they report of their load.
func (n *Nodes) Loads(ctx context.Context) (list []apitype.Node) {
	for _, m := range n.Gossip.Members() {
		list = append(list, apitype.Node{ID: m.ID, Name: m.Name, State: m.State.String(), Self: m.Self})
	}
	n.queryLoad(ctx, list)
	return append(list, n.listWorkers(ctx, n.Store.View())...)
}

// loadTimeout is how long the list of nodes waits for the load of a node and of its workers.
const loadTimeout = 500 * time.Millisecond

// queryLoad fills in the slots of the nodes that respond promptly, and returns the faults that they
// report.
func (n *Nodes) queryLoad(ctx context.Context, list []apitype.Node) []apitype.Fault {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	var wg sync.WaitGroup
	var mu sync.Mutex // guards faults
	faults := map[string][]wire.Fault{}
	for i := range list {
		info := &list[i]
		if info.State == "gone" {
			continue
		}
		wg.Go(func() {
			l := n.Load()
			if !info.Self {
				var err error
				if l, err = members.FetchLoad(ctx, n.Peers, info.ID); err != nil {
					return
				}
			}
			info.Used, info.Slots, info.DiskFull, info.Divided = &l.Used, &l.Slots, l.Full, l.Divided
			info.Machine, info.DiskForecast = l.Machine, l.Forecast
			info.Pressure, info.Stalls, info.PausedTasks = l.Pressure, l.Stalls, l.PausedTasks
			mu.Lock()
			defer mu.Unlock()
			faults[info.ID] = l.Faults
		})
	}
	wg.Wait()
	var out []apitype.Fault
	for _, f := range wire.MergeFaults(faults) {
		out = append(out, apitype.Fault{Kind: f.Kind, Node: f.Node, Text: f.Text, Since: time.Now().Add(-f.For).UnixMilli()})
	}
	return out
}

// FaultTolerance reports the mesh's fault tolerance: how many more nodes it can lose.
func (n *Nodes) FaultTolerance(ctx context.Context) apitype.Standing { return n.Health.Current(ctx) }

// Forward forwards a client's request to another node's peer port, because its HTTP port may be
// reachable only by clients.
func (n *Nodes) Forward(w http.ResponseWriter, r *http.Request, id string) error {
	if id == "" {
		leader, _, isLeader := n.Host.Leader()
		if leader == "" || isLeader {
			return peers.ErrNoQuorum
		}
		id = leader
	}
	return base.ProxyTo(id, n.Peers.LongRunning, w, r)
}

// readyTimeout bounds a readiness check.
const readyTimeout = 2 * time.Second

// Ready performs a read as a client would, which is the only way to be sure that this node has
// caught up with the other nodes.
func (n *Nodes) Ready(ctx context.Context) (bool, string) {
	id, _, isLeader := n.Host.Leader()
	switch {
	case id == "":
		return false, n.withDiskStatus("no leader is known")
	case isLeader && n.Coord.Leader() == nil:
		return false, "this node is becoming the leader"
	}
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	view, err := n.Router.LinearizableView(ctx)
	if errors.Is(err, peers.ErrNoQuorum) {
		return false, n.withDiskStatus(apitype.NoQuorum().Message)
	}
	var apiErr *apitype.Error
	if errors.As(err, &apiErr) {
		return false, apiErr.Message
	}
	if err == nil && view.Index() == 0 {
		return false, "the mesh is being created"
	}
	return err == nil, "this node is not serving reads in time"
}

// withDiskStatus prefixes the reason why this node is not ready with its full disk, if it has one.
// It does not query other nodes, because readiness checks are frequent and unauthenticated.
func (n *Nodes) withDiskStatus(reason string) string {
	if n.Disk.CheckSpace(false) != nil {
		return "the disk is full, and " + reason
	}
	return reason
}
