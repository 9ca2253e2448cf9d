package node

import (
	"context"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/mesh/members"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/prometheus/client_golang/prometheus"
)

// metricDef defines a Prometheus metric in addition to those in node/telemetry/prom. Its help
// states whether it describes this node or the whole mesh; only names of the former begin with
// coflux_node_.
type metricDef struct {
	name, help string
	kind       prometheus.ValueType
	labels     []string
	values     func(*snapshot) []value
}

type value struct {
	v      float64
	labels []string
}

// snapshot is the node's status at the time of a Prometheus scrape.
type snapshot struct {
	*Node
	load  wire.Load
	raft  consensus.Stats
	leads bool
}

const (
	gauge = prometheus.GaugeValue
	count = prometheus.CounterValue
)

var metricDefs = []metricDef{
	{"coflux_survivable_losses", "How many more nodes the whole mesh survives losing now, as 'coflux nodes' says. 0 also when there is no majority.", gauge, nil,
		func(n *snapshot) []value {
			ctx, cancel := context.WithTimeout(context.Background(), 2*members.LeaderTimeout)
			defer cancel()
			return single(n.standings.Now(ctx).Survives)
		}},
	{"coflux_node_info", "1, with the name, the id and the version of this node.", gauge, []string{"name", "id", "version"},
		func(n *snapshot) []value {
			return []value{{1, []string{n.cfg.Name, n.dir.Identity().NodeID, n.cfg.Version}}}
		}},
	{"coflux_node_leader", "1 on the node that leads, 0 on the others.", gauge, nil, func(n *snapshot) []value { return single(boolValue(n.leads)) }},
	{"coflux_node_requests_waiting", "Requests that wait for a decision of this node. Only the leader has any.", gauge, nil,
		func(n *snapshot) []value { return single(n.coord.Waiting()) }},
	{"coflux_node_slots", "Executions that this node may run at once.", gauge, nil, func(n *snapshot) []value { return single(n.load.Slots) }},
	{"coflux_node_slots_used", "Executions that this node runs now. One that waits for others uses no slot.", gauge, nil,
		func(n *snapshot) []value { return single(n.load.Used) }},
	{"coflux_node_python_processes", "Python processes of this node: busy with an execution, idle and ready for the next one, or a server that forks them.", gauge, []string{"state"},
		func(n *snapshot) []value {
			if n.pool == nil {
				return nil
			}
			busy, idle, servers := n.pool.Processes()
			return []value{{float64(busy), []string{"busy"}}, {float64(idle), []string{"idle"}}, {float64(servers), []string{"fork_server"}}}
		}},
	{"coflux_node_disk_free_bytes", "Free space on the disk of this node's data directory.", gauge, nil, func(n *snapshot) []value {
		free, err := n.disk.Free()
		if err != nil {
			return nil
		}
		return single(free)
	}},
	{"coflux_node_disk_reserve_bytes", "Free space that this node keeps for the state (--disk-reserve). Below it, the node refuses values, files and log lines.", gauge, nil,
		func(n *snapshot) []value { return single(n.disk.Reserve) }},
	{"coflux_node_diverged", "1 when this node's copy of the state differs from the others and no majority agrees on one, which is a bug: please report it.", gauge, nil,
		func(n *snapshot) []value { return single(boolValue(n.load.Divided)) }},
	{"coflux_node_raft_term", "Raft's term as this node knows it. It grows with each election.", gauge, nil, func(n *snapshot) []value { return single(n.raft.Term) }},
	{"coflux_node_raft_applied_index", "Index of the last entry that this node has applied. A node whose index stays behind the others' is behind.", gauge, nil,
		func(n *snapshot) []value { return single(n.raft.Applied) }},
	{"coflux_node_raft_log_entries", "Entries in this node's Raft log. Snapshots let it shrink.", gauge, nil, func(n *snapshot) []value {
		if n.raft.FirstIndex == 0 {
			return single(0)
		}
		return single(n.raft.LastIndex + 1 - n.raft.FirstIndex)
	}},
	{"coflux_node_raft_log_bytes", "Size of this node's Raft log on the disk.", gauge, nil, func(n *snapshot) []value { return single(n.raft.LogBytes) }},
	{"coflux_node_raft_leader_contact_seconds", "Time since this node last heard from the leader: 0 on the leader, absent on a node that has never heard from one.", gauge, nil,
		func(n *snapshot) []value {
			if n.raft.Contact < 0 {
				return nil
			}
			return single(n.raft.Contact.Seconds())
		}},
	{"coflux_node_raft_append_seconds", "Typical time that a write to this node's Raft log took lately, with its sync. The lead goes to a node with a faster disk.", gauge, nil,
		func(n *snapshot) []value { return single(n.load.Append.Seconds()) }},
	{"coflux_node_gossip_members", "Other nodes as this node sees them, by state.", gauge, []string{"state"}, func(n *snapshot) []value {
		members := map[gossip.State]int{}
		for _, m := range n.gossip.Members() {
			if m.ID != n.dir.Identity().NodeID {
				members[m.State]++
			}
		}
		var out []value
		for _, s := range []gossip.State{gossip.Alive, gossip.Suspect, gossip.Gone} {
			out = append(out, value{float64(members[s]), []string{s.String()}})
		}
		return out
	}},
	{"coflux_node_journal_bytes", "Size of the log lines, and of the points that executions recorded (metrics), on the disk of this node.", gauge, []string{"journal"},
		func(n *snapshot) []value {
			return []value{{float64(n.journal.Stats().Bytes), []string{"logs"}}, {float64(n.points.Stats().Bytes), []string{"metrics"}}}
		}},
	{"coflux_node_journal_damaged_total", "Damaged places that this node found in its journals. What was in them is read from other nodes.", count, []string{"journal"},
		func(n *snapshot) []value {
			return []value{{float64(n.journal.Stats().Damaged), []string{"logs"}}, {float64(n.points.Stats().Damaged), []string{"metrics"}}}
		}},
	{"coflux_node_journal_dropped_total", "Entries that executions on this node recorded and that were dropped, because no node took them for too long.", count, []string{"journal"},
		func(n *snapshot) []value {
			return []value{{float64(n.logs.Dropped()), []string{"logs"}}, {float64(n.metrics.Dropped()), []string{"metrics"}}}
		}},
}

func single[N int | int64 | uint64 | float64](n N) []value { return []value{{v: float64(n)}} }

func boolValue(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

// nodeCollector is the Prometheus collector for metricDefs.
type nodeCollector struct {
	*Node
	descs []*prometheus.Desc
}

func (n *Node) metricsCollector() prometheus.Collector {
	var all []*prometheus.Desc
	for _, f := range metricDefs {
		all = append(all, prometheus.NewDesc(f.name, f.help, f.labels, nil))
	}
	return nodeCollector{n, all}
}

func (f nodeCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range f.descs {
		ch <- d
	}
}

func (f nodeCollector) Collect(ch chan<- prometheus.Metric) {
	_, _, leads := f.host.Leader()
	now := &snapshot{Node: f.Node, load: f.load(), raft: f.host.Stats(), leads: leads}
	for i, one := range metricDefs {
		for _, v := range one.values(now) {
			ch <- prometheus.MustNewConstMetric(f.descs[i], one.kind, v.v, v.labels...)
		}
	}
}
