package logs

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/hashicorp/go-hclog"
	"github.com/oklog/ulid/v2"
)

// How long the first entry of a batch waits for others.
const (
	LineBatchDelay   = 50 * time.Millisecond
	MetricBatchDelay = 200 * time.Millisecond
)

// Limits of a queue.
const (
	maxEntries          = 500                    // per request
	maxBytes            = 512 << 10              // per request, approximately; a node accepts 1 MiB
	maxPending          = 4 << 20                // total queued bytes
	backpressureTimeout = 10 * time.Second       // how long an execution is blocked while no node accepts entries
	retryDelay          = 500 * time.Millisecond // between attempts
)

// Queue forwards the entries of executions in order and in batches: on a node to the journals that
// hold them, and on a worker to its node. While no node accepts entries, it applies backpressure to
// the executions. After ten seconds it drops entries, counts them, and marks the gap.
type Queue struct {
	// send returns true once the batch with the given ID is accepted or permanently refused, and
	// false if ctx is done first.
	send       func(ctx context.Context, id string, batch []journal.Line) bool
	batchDelay time.Duration // how long the first entry of a batch waits for others
	logger     hclog.Logger
	numbering  *journal.Numbering

	mu         sync.Mutex // guards the fields below
	pending    []journal.Line
	sent       int // number of entries delivered
	dropped    int // number of entries dropped
	bytes      int
	gaps       map[string]*gap // by execution
	wake       chan struct{}   // signaled when entries are pending
	skipDelay  chan struct{}   // signaled when a reader waits for the pending entries
	spaceFreed chan struct{}   // closed when pending has shrunk
}

// gap counts the dropped entries of an execution, and records their position.
type gap struct {
	entry journal.Entry // the first one
	count int
}

func newQueue(batchDelay time.Duration, send func(context.Context, string, []journal.Line) bool, logger hclog.Logger) *Queue {
	return &Queue{batchDelay: batchDelay, send: send, logger: logger, numbering: journal.NewNumbering(), gaps: map[string]*gap{},
		wake: make(chan struct{}, 1), skipDelay: make(chan struct{}, 1), spaceFreed: make(chan struct{})}
}

// Add enqueues an entry. If the queue is full, it blocks for at most ten seconds.
func (l *Queue) Add(entry journal.Entry) {
	deadline := time.NewTimer(backpressureTimeout)
	defer deadline.Stop()
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.bytes+estimateSize(entry) > maxPending && l.bytes > 0 {
		spaceFreed := l.spaceFreed
		l.mu.Unlock()
		timedOut := false
		select {
		case <-spaceFreed:
		case <-deadline.C:
			timedOut = true
		}
		l.mu.Lock()
		if timedOut {
			if l.gaps[entry.ExecutionID] == nil {
				l.gaps[entry.ExecutionID] = &gap{entry: entry}
			}
			l.gaps[entry.ExecutionID].count++
			l.dropped++
			return
		}
	}
	if g := l.gaps[entry.ExecutionID]; g != nil {
		delete(l.gaps, entry.ExecutionID)
		l.markGapLocked(g)
	}
	l.addLocked(entry)
}

// Dropped returns the total number of entries that were dropped.
func (l *Queue) Dropped() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dropped
}

// estimateSize returns the approximate size of an entry in bytes.
func estimateSize(e journal.Entry) int {
	size := 200
	if e.Template != nil {
		size += len(*e.Template)
	}
	for name, v := range e.Values {
		size += len(name) + len(v.Data) + len(v.References) + 150
	}
	return size
}

func (l *Queue) addLocked(e journal.Entry) {
	l.numbering.Stamp(&e)
	line, err := journal.Encode(e)
	if err != nil {
		l.logger.Warn("log line lost", "execution", e.ExecutionID, "error", err)
		return
	}
	l.pending = append(l.pending, line)
	l.bytes += len(line.JSON)
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// markGapLocked adds a line that reports how many lines were dropped. Dropped metric points are
// only logged, because a series cannot hold such a line.
func (l *Queue) markGapLocked(g *gap) {
	if g.entry.Metric != nil {
		l.logger.Warn("dropped metric points: timed out waiting for a node to accept them", "execution", g.entry.ExecutionID, "count", g.count)
		return
	}
	l.addLocked(g.placeholder())
}

// placeholder returns the placeholder line for the dropped entries.
func (g *gap) placeholder() journal.Entry {
	e := g.entry
	text := "{count} log lines were dropped here: timed out waiting for a node to accept them"
	e.Level, e.Template = 4, &text
	e.Values = map[string]journal.Value{"count": {Type: "raw", Data: json.RawMessage(fmt.Sprint(g.count)), References: json.RawMessage("[]")}}
	return e
}

// Run forwards entries until ctx is done.
func (l *Queue) Run(ctx context.Context) {
	for {
		select {
		case <-l.wake:
		case <-ctx.Done():
			return
		}
		select {
		case <-time.After(l.batchDelay):
		case <-l.skipDelay:
		case <-ctx.Done():
			return
		}
		l.deliver(ctx)
	}
}

// sendNow ends the batch delay of the pending entries.
func (l *Queue) sendNow() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.pending) > 0 {
		select {
		case l.skipDelay <- struct{}{}:
		default:
		}
	}
}

// Flush waits until all entries are delivered or ctx is done.
func (l *Queue) Flush(ctx context.Context) {
	l.mu.Lock()
	l.markGapsLocked()
	l.mu.Unlock()
	l.sendNow()
	if !l.Drain(ctx) {
		l.logger.Warn("log lines were lost: no node accepted them before shutdown")
	}
}

// Drain waits until the currently queued entries are delivered. It returns false if ctx is done
// first.
func (l *Queue) Drain(ctx context.Context) bool {
	l.mu.Lock()
	last := l.sent + len(l.pending)
	for l.sent < last {
		spaceFreed := l.spaceFreed
		l.mu.Unlock()
		select {
		case <-spaceFreed:
		case <-ctx.Done():
			return false
		}
		l.mu.Lock()
	}
	l.mu.Unlock()
	return true
}

func (l *Queue) markGapsLocked() {
	for id, g := range l.gaps {
		delete(l.gaps, id)
		l.markGapLocked(g)
	}
}

// deliver sends the pending entries.
func (l *Queue) deliver(ctx context.Context) {
	for batch := l.batch(); len(batch) > 0; batch = l.batch() {
		if !l.send(ctx, ulid.Make().String(), batch) {
			return
		}
		l.markDelivered(len(batch))
	}
}

// batch returns as many entries as fit into one request.
func (l *Queue) batch() []journal.Line {
	l.mu.Lock()
	defer l.mu.Unlock()
	n, bytes := 0, 0
	for n < len(l.pending) && n < maxEntries {
		size := len(l.pending[n].JSON)
		if n > 0 && bytes+size > maxBytes {
			break
		}
		n, bytes = n+1, bytes+size
	}
	return l.pending[:n:n]
}

func (l *Queue) markDelivered(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.pending[:n] {
		l.bytes -= len(line.JSON)
	}
	clear(l.pending[:n]) // so that their memory can be freed
	l.pending, l.sent = l.pending[n:], l.sent+n
	l.markGapsLocked()
	close(l.spaceFreed)
	l.spaceFreed = make(chan struct{})
}
