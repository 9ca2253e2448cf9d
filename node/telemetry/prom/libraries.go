package prom

import (
	"strings"
	"sync"
	"time"

	metrics "github.com/hashicorp/go-metrics/compat"
	"github.com/prometheus/client_golang/prometheus"
)

// reported are the figures that Raft and gossip report by themselves and that are served, by the libraries' own names. A _seconds
// figure is a time that something took, a _total counts.
var reported = map[string]struct{ name, help string }{
	"raft.state.candidate":                 {"coflux_node_raft_elections_total", "Elections that this node has begun. Many mean that the network or a disk is slow."},
	"raft.transition.heartbeat_timeout":    {"coflux_node_raft_heartbeat_timeouts_total", "How often this node has not heard from the leader in time."},
	"raft.transition.leader_lease_timeout": {"coflux_node_raft_lease_timeouts_total", "How often this node has lost the lead because it did not reach a majority."},
	"raft.leader.dispatchLog":              {"coflux_node_raft_dispatch_seconds", "Time that the leader took to write entries to its own disk."},
	"raft.rpc.appendEntries.storeLogs":     {"coflux_node_raft_store_seconds", "Time that this node took to write entries of the leader to its disk."},
	"raft.replication.appendEntries.rpc":   {"coflux_node_raft_replicate_seconds", "Time that another node took to accept entries of this leader."},
	"raft.rpc.installSnapshot":             {"coflux_node_raft_install_snapshot_seconds", "Time that this node took to receive a snapshot because it was far behind."},
	"raft.snapshot.takeSnapshot":           {"coflux_node_raft_take_snapshot_seconds", "Time that this node took to write a snapshot of its state."},
	"raft.fsm.apply":                       {"coflux_node_raft_apply_seconds", "Time that this node took to apply a committed entry."},
	"memberlist.probeNode":                 {"coflux_node_gossip_probe_seconds", "Time that this node took to ask another node whether it is alive."},
	"memberlist.msg.suspect":               {"coflux_node_gossip_suspicions_total", "Messages that a node may have died."},
	"memberlist.msg.dead":                  {"coflux_node_gossip_deaths_total", "Messages that a node has died or left."},
	"memberlist.degraded.probe":            {"coflux_node_gossip_degraded_probes_total", "Probes that this node sent while it was itself too slow to judge others."},
	"memberlist.udp.sent":                  {"coflux_node_gossip_sent_bytes_total", "Bytes of gossip that this node sent by UDP."},
	"memberlist.udp.received":              {"coflux_node_gossip_received_bytes_total", "Bytes of gossip that this node received by UDP."},
}

// libraries takes what Raft and gossip report. They know one receiver for the whole process, so several nodes in one process, as in
// tests, show the same figures.
type libraries struct {
	metrics.BlackholeSink
	counters map[string]prometheus.Counter
	times    map[string]prometheus.Summary
}

// listen makes the receiver for the figures of the libraries, at the first call.
var listen = sync.OnceValue(func() prometheus.Collector {
	l := &libraries{counters: map[string]prometheus.Counter{}, times: map[string]prometheus.Summary{}}
	for key, r := range reported {
		if strings.HasSuffix(r.name, "_seconds") {
			l.times[key] = prometheus.NewSummary(prometheus.SummaryOpts{Name: r.name, Help: r.help})
		} else {
			l.counters[key] = prometheus.NewCounter(prometheus.CounterOpts{Name: r.name, Help: r.help})
		}
	}
	config := metrics.DefaultConfig("")
	config.EnableHostname, config.EnableRuntimeMetrics, config.TimerGranularity = false, false, time.Second
	if _, err := metrics.NewGlobal(config, l); err != nil {
		panic(err) // only for a wrong configuration, and this one never changes
	}
	return l
})

func (l *libraries) IncrCounter(key []string, n float32) {
	if c := named(l.counters, key); c != nil {
		c.Add(float64(n))
	}
}

func (l *libraries) IncrCounterWithLabels(key []string, n float32, _ []metrics.Label) {
	l.IncrCounter(key, n)
}

func (l *libraries) AddSample(key []string, seconds float32) {
	if t := named(l.times, key); t != nil {
		t.Observe(float64(seconds))
	}
}

func (l *libraries) AddSampleWithLabels(key []string, seconds float32, _ []metrics.Label) {
	l.AddSample(key, seconds)
}

// named finds a figure by the parts of its name. Raft reports many for each entry, so it makes no text of them.
func named[T any](figures map[string]T, key []string) T {
	var buf [64]byte
	name := buf[:0]
	for i, part := range key {
		if i > 0 {
			name = append(name, '.')
		}
		name = append(name, part...)
	}
	return figures[string(name)]
}

// Describe and Collect make a collector of it.
func (l *libraries) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(l, ch) }

func (l *libraries) Collect(ch chan<- prometheus.Metric) {
	for _, c := range l.counters {
		ch <- c
	}
	for _, t := range l.times {
		ch <- t
	}
}
