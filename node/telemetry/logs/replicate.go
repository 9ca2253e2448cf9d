package logs

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
)

const (
	// replicationFactor is how many journals hold an entry, if there are that many nodes.
	replicationFactor = 3
	// maxCandidates limits the nodes that are tried for a run: those that normally hold its
	// entries, and their fallbacks.
	maxCandidates = 6
	// hedgeAfter is how long a node may take before the batch is also sent to the next node.
	hedgeAfter = time.Second
	// roundTimeout ends a round in which no node responds.
	roundTimeout = 5 * time.Second
	// slowNodeBackoff is how long a node is avoided after it failed to respond in time.
	slowNodeBackoff = 5 * time.Second
)

// Batch is a request to write entries to a journal. Its ID deduplicates retries.
type Batch struct {
	ID      string            `json:"id"`
	Entries []json.RawMessage `json:"entries"`
}

// lineBatch is a batch that this node writes and sends.
type lineBatch struct {
	id    string
	lines []journal.Line
}

// request returns b as a JSON-encoded Batch.
func (b lineBatch) request() []byte {
	id, _ := json.Marshal(b.id) // never fails
	return append(journal.AppendList(fmt.Appendf(nil, `{"id":%s,"entries":`, id), b.lines), '}')
}

// candidates returns the nodes that may store a run's entries, in order of preference: this node,
// because its copy needs no network and survives a partition, then the others in rank order for the
// run. Nodes that were recently slow come last.
func (l *Journals) candidates(run string) []string {
	var fast, slow []string
	for _, id := range append([]string{l.Node}, blob.Rank(run, l.Peers())...) {
		if l.isSlow(id) {
			slow = append(slow, id)
		} else {
			fast = append(fast, id)
		}
	}
	all := append(fast, slow...)
	return all[:min(len(all), maxCandidates)]
}

func (l *Journals) isSlow(id string) bool {
	l.slowMu.Lock()
	defer l.slowMu.Unlock()
	return time.Since(l.slow[id]) < slowNodeBackoff
}

func (l *Journals) setSlow(id string, slow bool) {
	l.slowMu.Lock()
	defer l.slowMu.Unlock()
	if l.slow == nil {
		l.slow = map[string]time.Time{}
	}
	delete(l.slow, id)
	if slow {
		l.slow[id] = time.Now()
	}
}

// replicate sends a batch to the journals that hold its runs, until each entry is in at least one.
// It returns false if ctx is done first.
func (l *Journals) replicate(ctx context.Context, id string, batch []journal.Line) bool {
	groups := map[string][]journal.Line{} // by candidates
	var order []string
	for _, line := range batch {
		key := strings.Join(l.candidates(line.Run), " ")
		if groups[key] == nil {
			order = append(order, key)
		}
		groups[key] = append(groups[key], line)
	}
	var wg sync.WaitGroup
	stored := make([]bool, len(order))
	for i, key := range order {
		wg.Go(func() { stored[i] = l.replicateGroup(ctx, lineBatch{fmt.Sprintf("%s.%d", id, i), groups[key]}) })
	}
	wg.Wait()
	for _, ok := range stored {
		if !ok {
			return false
		}
	}
	return true
}

func (l *Journals) replicateGroup(ctx context.Context, b lineBatch) bool {
	for attempt := 1; ; attempt++ {
		copies, err := l.replicateRound(ctx, l.candidates(b.lines[0].Run), b)
		if copies > 0 {
			return true
		}
		if attempt == 1 && ctx.Err() == nil {
			l.Logger.Warn("no node can store log lines; will retry", "lines", len(b.lines), "error", err)
		}
		if !clock.Sleep(ctx, retryDelay) {
			return false
		}
	}
}

type copyResult struct {
	node string
	err  error
}

// replicateRound sends b concurrently to the first nodes, and to the next node for each one that
// fails or is slow. It returns how many nodes now have the batch, and the last error.
func (l *Journals) replicateRound(ctx context.Context, nodes []string, b lineBatch) (copies int, lastErr error) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	required := 0
	for _, id := range nodes {
		if !l.isSlow(id) {
			required++
		}
	}
	required = max(1, min(required, replicationFactor))
	hedge := time.NewTicker(hedgeAfter)
	defer hedge.Stop()
	results := make(chan copyResult, len(nodes))
	inFlight := map[string]bool{} // true if the node is overdue
	started, waiting := 0, 0      // waiting counts the in-flight requests that are not overdue
	for copies < required {
		for started < len(nodes) && copies+waiting < required {
			node := nodes[started]
			inFlight[node], started, waiting = false, started+1, waiting+1
			go func() { results <- copyResult{node, l.copyTo(ctx, node, b)} }()
		}
		if waiting == 0 && (copies > 0 || len(inFlight) == 0) {
			break
		}
		select {
		case res := <-results:
			if !inFlight[res.node] {
				waiting--
			}
			delete(inFlight, res.node)
			l.setSlow(res.node, res.err != nil)
			if res.err == nil {
				copies++
			} else {
				lastErr = fmt.Errorf("node %s: %w", res.node, res.err)
			}
		case <-hedge.C:
			for node := range inFlight {
				inFlight[node] = true
				l.setSlow(node, true)
			}
			waiting = 0
		}
	}
	return copies, lastErr
}

// copyTo sends a batch to a node, which writes it into its journal.
func (l *Journals) copyTo(ctx context.Context, node string, b lineBatch) error {
	if node == l.Node {
		return l.write(ctx, b)
	}
	rc, err := l.Post(ctx, node, l.StorePath, b.request())
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, rc)
	rc.Close()
	return err
}

// Store writes a batch from another node to this node's journal.
func (l *Journals) Store(ctx context.Context, b Batch) error {
	batch := lineBatch{id: b.ID}
	for i, data := range b.Entries {
		line, err := journal.ReadLine(data)
		if err != nil {
			return fmt.Errorf("line %d of a batch: %w", i, err)
		}
		batch.lines = append(batch.lines, line)
	}
	return l.write(ctx, batch)
}

// write writes a batch to this node's journal. A retry waits until the first request with the same
// ID has finished, and writes nothing if that request succeeded.
func (l *Journals) write(ctx context.Context, b lineBatch) error {
	if l.CheckSpace != nil {
		if err := l.CheckSpace(false); err != nil {
			return err
		}
	}
	select {
	case l.writeSem <- struct{}{}:
		defer func() { <-l.writeSem }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if l.batches.Has(b.id) {
		return nil
	}
	if err := l.Journal.Append(ctx, b.lines...); err != nil {
		return err
	}
	l.batches.Add(b.id)
	return nil
}
