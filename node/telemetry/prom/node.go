package prom

import (
	"context"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/mesh/members"
	"github.com/coflux-mesh/coflux/node/storage/disk"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/telemetry/logs"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/quotas"
	"github.com/prometheus/client_golang/prometheus"
)

// Node holds the components of a node that are read at each scrape.
type Node struct {
	Name, ID, Version         string
	Store                     *state.Store
	Host                      *consensus.Host
	Coordinator               *leader.Coordinator
	Gossip                    *gossip.Gossip
	Health                    *members.FaultTolerance
	Disk                      *disk.Disk
	Pool                      *pyexec.Pool // nil on a node without Python
	LogJournal, MetricJournal *journal.Journal
	Logs, Metrics             *logs.Journals
	Load                      func() wire.Load
}

// metricDef defines a Prometheus metric that is read from a Node. Its help text states whether it
// describes this node or the whole mesh. Only metrics about this node have names that begin with
// coflux_node_.
type metricDef struct {
	name, help string
	kind       prometheus.ValueType
	labels     []string
	values     func(*snapshot) []sample
}

type sample struct {
	v      float64
	labels []string
}

// snapshot is the node's status at the time of a Prometheus scrape.
type snapshot struct {
	*Node
	load     wire.Load
	raft     consensus.Stats
	isLeader bool
	pools    map[string]map[string]pools.PoolReport // by workspace and name; nil until needed
}

const (
	gauge   = prometheus.GaugeValue
	counter = prometheus.CounterValue
)

var metricDefs = []metricDef{
	{"coflux_survivable_losses", "Number of additional node failures that can currently be tolerated across the mesh, as reported by 'coflux nodes'. Also 0 when there is no majority.", gauge, nil,
		func(n *snapshot) []sample {
			ctx, cancel := context.WithTimeout(context.Background(), 2*members.LeaderTimeout)
			defer cancel()
			return single(n.Health.Current(ctx).Survives)
		}},
	{"coflux_schema", "Schema number of the data formats in use across the mesh. A version that supports only a lower number cannot join.", gauge, nil,
		func(n *snapshot) []sample { return single(n.Store.View().StoredSchema()) }},
	{"coflux_node_schema_supported", "Highest schema number that this node's version supports.", gauge, nil,
		func(n *snapshot) []sample { return single(n.Store.Formats().MaxSchema()) }},
	{"coflux_node_info", "Always 1, labeled with the name, ID and version of this node.", gauge, []string{"name", "id", "version"},
		func(n *snapshot) []sample {
			return []sample{{1, []string{n.Name, n.ID, n.Version}}}
		}},
	{"coflux_node_leader", "1 on the leader, 0 on other nodes.", gauge, nil, func(n *snapshot) []sample { return single(boolValue(n.isLeader)) }},
	{"coflux_node_requests_waiting", "Requests waiting for a decision by this node. Nonzero only on the leader.", gauge, nil,
		func(n *snapshot) []sample { return single(n.Coordinator.Waiting()) }},
	{"coflux_node_slots", "Maximum number of executions that this node may run concurrently.", gauge, nil, func(n *snapshot) []sample { return single(n.load.Slots) }},
	{"coflux_node_slots_used", "Executions currently running on this node. An execution that is waiting for others uses no slot.", gauge, nil,
		func(n *snapshot) []sample { return single(n.load.Used) }},
	{"coflux_node_python_processes", "Python processes on this node, by state: busy with an execution, idle and ready for the next one, or fork server.", gauge, []string{"state"},
		func(n *snapshot) []sample {
			if n.Pool == nil {
				return nil
			}
			busy, idle, servers := n.Pool.Processes()
			return []sample{{float64(busy), []string{"busy"}}, {float64(idle), []string{"idle"}}, {float64(servers), []string{"fork_server"}}}
		}},
	{"coflux_node_disk_free_bytes", "Free space on the disk of this node's data directory.", gauge, nil, func(n *snapshot) []sample {
		free, err := n.Disk.Free()
		if err != nil {
			return nil
		}
		return single(free)
	}},
	{"coflux_node_disk_reserve_bytes", "Free space that this node reserves for the state (--disk-reserve). Below it, the node refuses values, files and log lines.", gauge, nil,
		func(n *snapshot) []sample { return single(n.Disk.Reserve) }},
	{"coflux_node_diverged", "1 when this node's copy of the state differs from the others and no majority agrees on one, which is a bug: please report it.", gauge, nil,
		func(n *snapshot) []sample { return single(boolValue(n.load.Divided)) }},
	{"coflux_node_raft_term", "Current Raft term on this node. It increases with each election.", gauge, nil, func(n *snapshot) []sample { return single(n.raft.Term) }},
	{"coflux_node_raft_applied_index", "Index of the last entry that this node has applied. A node whose index stays below the others' is lagging.", gauge, nil,
		func(n *snapshot) []sample { return single(n.raft.Applied) }},
	{"coflux_node_raft_log_entries", "Entries in this node's Raft log. Snapshots allow the log to be truncated.", gauge, nil, func(n *snapshot) []sample {
		if n.raft.FirstIndex == 0 {
			return single(0)
		}
		return single(n.raft.LastIndex + 1 - n.raft.FirstIndex)
	}},
	{"coflux_node_raft_log_bytes", "Size of this node's Raft log on disk.", gauge, nil, func(n *snapshot) []sample { return single(n.raft.LogBytes) }},
	{"coflux_node_raft_leader_contact_seconds", "Time since this node's last contact with the leader: 0 on the leader, absent on a node that has never had contact with a leader.", gauge, nil,
		func(n *snapshot) []sample {
			if n.raft.SinceContact < 0 {
				return nil
			}
			return single(n.raft.SinceContact.Seconds())
		}},
	{"coflux_node_raft_append_seconds", "Typical recent latency of a write to this node's Raft log, including its sync. Leadership moves to a node with a faster disk.", gauge, nil,
		func(n *snapshot) []sample { return single(n.load.Append.Seconds()) }},
	{"coflux_node_gossip_members", "Other nodes as this node sees them, by state.", gauge, []string{"state"}, func(n *snapshot) []sample {
		members := map[gossip.State]int{}
		for _, m := range n.Gossip.Members() {
			if m.ID != n.ID {
				members[m.State]++
			}
		}
		var out []sample
		for _, s := range []gossip.State{gossip.Alive, gossip.Suspect, gossip.Gone} {
			out = append(out, sample{float64(members[s]), []string{s.String()}})
		}
		return out
	}},
	{"coflux_node_journal_bytes", "Disk space used on this node by the log lines and metric points that executions recorded.", gauge, []string{"journal"},
		func(n *snapshot) []sample {
			return []sample{{float64(n.LogJournal.Stats().Bytes), []string{"logs"}}, {float64(n.MetricJournal.Stats().Bytes), []string{"metrics"}}}
		}},
	{"coflux_node_journal_damaged_total", "Corrupt regions that this node found in its journals. Their contents are read from other nodes.", counter, []string{"journal"},
		func(n *snapshot) []sample {
			return []sample{{float64(n.LogJournal.Stats().CorruptRegions), []string{"logs"}}, {float64(n.MetricJournal.Stats().CorruptRegions), []string{"metrics"}}}
		}},
	{"coflux_node_journal_dropped_total", "Entries recorded by executions on this node that were dropped because no node accepted them in time.", counter, []string{"journal"},
		func(n *snapshot) []sample {
			return []sample{{float64(n.Logs.Dropped()), []string{"logs"}}, {float64(n.Metrics.Dropped()), []string{"metrics"}}}
		}},
	{"coflux_pool_launches", "Launches of each pool across the mesh, by state: connected, pending, or wanted but not yet made.", gauge, poolLabels("state"),
		poolSamples(func(r pools.PoolReport) []sample {
			return []sample{{float64(r.Workers), []string{"connected"}}, {float64(r.Pending), []string{"pending"}}, {float64(r.Wanted), []string{"wanted"}}}
		})},
	{"coflux_pool_launches_total", "Launches that each pool has made across the mesh.", counter, poolLabels(),
		poolSamples(func(r pools.PoolReport) []sample { return single(r.Pool.LastLaunch) })},
	{"coflux_pool_failures", "Launches of each pool that have failed in a row, across the mesh.", gauge, poolLabels(),
		poolSamples(func(r pools.PoolReport) []sample { return single(r.Pool.Failures) })},
	{"coflux_pool_launcher", "1 if the pool has a launcher anywhere across the mesh, otherwise 0.", gauge, poolLabels(),
		poolSamples(func(r pools.PoolReport) []sample { return single(boolValue(r.Pool.Launcher != "")) })},
	{"coflux_pool_day_seconds", "Running time of each pool's jobs in the last day across the mesh, by kind: used, reserved, or the cap (0 for none).", gauge, poolLabels("kind"),
		poolSamples(func(r pools.PoolReport) []sample {
			return []sample{{float64(r.Used) / 1000, []string{"used"}}, {float64(r.Reserved) / 1000, []string{"reserved"}}, {float64(r.Pool.Spec.MaxPerDay) / 1000, []string{"cap"}}}
		})},
	{"coflux_quota_used_ratio", "Used fraction of each quota across the mesh. The workspace is empty for a quota of the whole mesh. Quotas that a workspace does not use are omitted.", gauge, []string{"project", "workspace", "quota"}, quotaSamples},
}

func quotaSamples(n *snapshot) (samples []sample) {
	v := n.Store.View()
	add := func(id, project, name string) {
		for _, q := range quotas.Quotas(v, id, 0) {
			if q.Used > 0 || id == "" {
				samples = append(samples, sample{float64(q.Used) / float64(q.Limit), []string{project, name, q.Kind}})
			}
		}
	}
	add("", "", "")
	for ws := range v.WorkspacesOfAllProjects() {
		if ws.Live() {
			add(ws.ID, ws.Project, ws.Name)
		}
	}
	return samples
}

func single[N int | int64 | uint64 | float64](n N) []sample { return []sample{{v: float64(n)}} }

func boolValue(b bool) int {
	if b {
		return 1
	}
	return 0
}

// nodeCollector is the Prometheus collector for metricDefs.
type nodeCollector struct {
	*Node
	descs []*prometheus.Desc
}

// Collector returns the collector of the node's metrics.
func (n *Node) Collector() prometheus.Collector {
	var all []*prometheus.Desc
	for _, def := range metricDefs {
		all = append(all, prometheus.NewDesc(def.name, def.help, def.labels, nil))
	}
	return nodeCollector{n, all}
}

func (c nodeCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range c.descs {
		ch <- d
	}
}

func (c nodeCollector) Collect(ch chan<- prometheus.Metric) {
	_, _, isLeader := c.Host.Leader()
	snap := &snapshot{Node: c.Node, load: c.Load(), raft: c.Host.Stats(), isLeader: isLeader}
	for i, def := range metricDefs {
		for _, v := range def.values(snap) {
			ch <- prometheus.MustNewConstMetric(c.descs[i], def.kind, v.v, v.labels...)
		}
	}
}
