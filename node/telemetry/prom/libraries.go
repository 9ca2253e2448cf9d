package prom

import (
	"strings"
	"sync"
	"time"

	metrics "github.com/hashicorp/go-metrics"
	"github.com/prometheus/client_golang/prometheus"
)

// libraryMetrics lists the Raft and gossip library metrics that the node exports, keyed by the
// libraries' own names. A _seconds metric is a duration, and a _total metric is a counter.
var libraryMetrics = map[string]struct{ name, help string }{
	"raft.state.candidate":                 {"coflux_node_raft_elections_total", "Elections started by this node. A high count indicates a slow network or disk."},
	"raft.transition.heartbeat_timeout":    {"coflux_node_raft_heartbeat_timeouts_total", "Number of times this node timed out waiting for a heartbeat from the leader."},
	"raft.transition.leader_lease_timeout": {"coflux_node_raft_lease_timeouts_total", "Number of times this node lost leadership because it could not reach a majority."},
	"raft.leader.dispatchLog":              {"coflux_node_raft_dispatch_seconds", "Time the leader took to write entries to its own disk."},
	"raft.rpc.appendEntries.storeLogs":     {"coflux_node_raft_store_seconds", "Time this node took to write the leader's entries to its disk."},
	"raft.replication.appendEntries.rpc":   {"coflux_node_raft_replicate_seconds", "Time another node took to accept entries from this leader."},
	"raft.rpc.installSnapshot":             {"coflux_node_raft_install_snapshot_seconds", "Time this node took to receive a snapshot because it was far behind."},
	"raft.snapshot.takeSnapshot":           {"coflux_node_raft_take_snapshot_seconds", "Time this node took to write a snapshot of its state."},
	"raft.fsm.apply":                       {"coflux_node_raft_apply_seconds", "Time this node took to apply a committed entry."},
	"memberlist.probeNode":                 {"coflux_node_gossip_probe_seconds", "Time this node took to probe whether another node is alive."},
	"memberlist.msg.suspect":               {"coflux_node_gossip_suspicions_total", "Messages reporting that a node may have died."},
	"memberlist.msg.dead":                  {"coflux_node_gossip_deaths_total", "Messages reporting that a node has died or left."},
	"memberlist.degraded.probe":            {"coflux_node_gossip_degraded_probes_total", "Probes that this node sent while it was too slow to reliably detect failures of other nodes."},
	"memberlist.udp.sent":                  {"coflux_node_gossip_sent_bytes_total", "Gossip bytes that this node sent over UDP."},
	"memberlist.udp.received":              {"coflux_node_gossip_received_bytes_total", "Gossip bytes that this node received over UDP."},
}

// librarySink receives the metrics of the Raft and gossip libraries. They support only one sink per
// process, so several nodes in one process, as in tests, show the same metrics.
type librarySink struct {
	metrics.BlackholeSink
	counters  map[string]prometheus.Counter
	summaries map[string]prometheus.Summary
}

// libraryCollector installs the sink for the libraries' metrics on the first call, and returns it.
var libraryCollector = sync.OnceValue(func() prometheus.Collector {
	l := &librarySink{counters: map[string]prometheus.Counter{}, summaries: map[string]prometheus.Summary{}}
	for key, r := range libraryMetrics {
		if strings.HasSuffix(r.name, "_seconds") {
			l.summaries[key] = prometheus.NewSummary(prometheus.SummaryOpts{Name: r.name, Help: r.help})
		} else {
			l.counters[key] = prometheus.NewCounter(prometheus.CounterOpts{Name: r.name, Help: r.help})
		}
	}
	config := metrics.DefaultConfig("")
	config.EnableHostname, config.EnableRuntimeMetrics, config.TimerGranularity = false, false, time.Second
	if _, err := metrics.NewGlobal(config, l); err != nil {
		panic(err) // only for an invalid configuration, and this one is constant
	}
	return l
})

func (l *librarySink) IncrCounter(key []string, n float32) {
	if c := lookupMetric(l.counters, key); c != nil {
		c.Add(float64(n))
	}
}

func (l *librarySink) IncrCounterWithLabels(key []string, n float32, _ []metrics.Label) {
	l.IncrCounter(key, n)
}

func (l *librarySink) AddSample(key []string, seconds float32) {
	if t := lookupMetric(l.summaries, key); t != nil {
		t.Observe(float64(seconds))
	}
}

func (l *librarySink) AddSampleWithLabels(key []string, seconds float32, _ []metrics.Label) {
	l.AddSample(key, seconds)
}

// lookupMetric returns the metric whose name consists of the parts in key. Raft reports many
// metrics for each entry, so it avoids allocating a string.
func lookupMetric[T any](byName map[string]T, key []string) T {
	var buf [64]byte
	name := buf[:0]
	for i, part := range key {
		if i > 0 {
			name = append(name, '.')
		}
		name = append(name, part...)
	}
	return byName[string(name)]
}

// Describe and Collect implement prometheus.Collector.
func (l *librarySink) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(l, ch) }

func (l *librarySink) Collect(ch chan<- prometheus.Metric) {
	for _, c := range l.counters {
		ch <- c
	}
	for _, t := range l.summaries {
		ch <- t
	}
}
