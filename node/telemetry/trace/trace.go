// Package trace notes when an execution reached each stage between its trigger and its result.
package trace

import (
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/prometheus/client_golang/prometheus"
)

// traceRing is how many stages a node remembers.
const traceRing = 1 << 16

// Tracer remembers the latest stages of executions, which is enough to say where the time of a recent call went. A nil tracer remembers nothing.
type Tracer struct {
	node    string
	Commits prometheus.Histogram

	mu   sync.Mutex // guards the rest
	ring []apitype.TraceEvent
	next int
}

func New(node string) *Tracer {
	return &Tracer{node: node, Commits: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "coflux_node_commit_seconds",
		Help:    "Time until a decision of this node was on the disks of a majority and applied here. Only the leader decides.",
		Buckets: []float64{0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1, 3, 10}})}
}

func (t *Tracer) At(execution, stage string) {
	t.Noted(execution, stage, time.Now())
}

// Noted notes a stage that was reached at a time in the past.
func (t *Tracer) Noted(execution, stage string, at time.Time) {
	if t == nil || execution == "" {
		return
	}
	e := apitype.TraceEvent{ExecutionID: execution, Stage: stage, Node: t.node, At: at.UnixNano()}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.ring) < traceRing {
		t.ring = append(t.ring, e)
		return
	}
	t.ring[t.next] = e
	t.next = (t.next + 1) % traceRing
}

// Of gives the stages of one execution, in the order in which they were noted.
func (t *Tracer) Of(execution string) (events []apitype.TraceEvent) {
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
