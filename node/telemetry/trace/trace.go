// Package trace records when an execution reached each stage between its trigger and its result.
package trace

import (
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/prometheus/client_golang/prometheus"
)

// ringSize is the number of stage events that a node keeps.
const ringSize = 1 << 16

// Tracer keeps the latest stage events of executions, which is enough to break down the latency of
// a recent call. A nil Tracer records nothing.
type Tracer struct {
	node    string
	Commits prometheus.Histogram

	mu   sync.Mutex // guards the fields below
	ring []apitype.TraceEvent
	next int
}

func New(node string) *Tracer {
	return &Tracer{node: node, Commits: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "coflux_node_commit_seconds",
		Help:    "Time until a decision by this node was stored on the disks of a majority and applied locally. Only the leader makes decisions.",
		Buckets: []float64{0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1, 3, 10}})}
}

func (t *Tracer) Record(execution, stage string) {
	t.RecordAt(execution, stage, time.Now())
}

// RecordAt records that a stage was reached at the given past time.
func (t *Tracer) RecordAt(execution, stage string, at time.Time) {
	if t == nil || execution == "" {
		return
	}
	e := apitype.TraceEvent{ExecutionID: execution, Stage: stage, Node: t.node, At: at.UnixNano()}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.ring) < ringSize {
		t.ring = append(t.ring, e)
		return
	}
	t.ring[t.next] = e
	t.next = (t.next + 1) % ringSize
}

// Events returns the stage events of one execution, in the order in which they were recorded.
func (t *Tracer) Events(execution string) (events []apitype.TraceEvent) {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.ring {
		if e := t.ring[(t.next+i)%len(t.ring)]; e.ExecutionID == execution {
			events = append(events, e)
		}
	}
	return events
}
