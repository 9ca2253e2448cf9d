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
	// copies is how many journals hold an entry, if there are as many nodes.
	copies = 3
	// maxCandidates bounds the nodes that are tried for a run: those that usually hold its entries, and their substitutes.
	maxCandidates = 6
	// hedgeAfter is how long a node may take before the next one is asked too.
	hedgeAfter = time.Second
	// maxRound ends a round in which no node answers.
	maxRound = 5 * time.Second
	// slowFor is how long a node is avoided after it did not answer in time.
	slowFor = 5 * time.Second
)

// Batch is a request to write entries into a journal. Its id reveals a repeat.
type Batch struct {
	ID      string            `json:"id"`
	Entries []json.RawMessage `json:"entries"`
}

// lines are a batch that this node writes and sends.
type lines struct {
	id   string
	list []journal.Line
}

// request is the JSON of a Batch.
func (b lines) request() []byte {
	id, _ := json.Marshal(b.id) // never fails
	return append(journal.AppendList(fmt.Appendf(nil, `{"id":%s,"entries":`, id), b.list), '}')
}

// candidates are the nodes for the entries of a run, the best first: this one, because its copy costs no network and survives a
// cut, then the others in the order of the run's rank. Nodes that were slow a moment ago come last.
func (l *Journals) candidates(run string) []string {
	var quick, slow []string
	for _, id := range append([]string{l.Node}, blob.Rank(run, l.Others())...) {
		if l.isSlow(id) {
			slow = append(slow, id)
		} else {
			quick = append(quick, id)
		}
	}
	all := append(quick, slow...)
	return all[:min(len(all), maxCandidates)]
}

func (l *Journals) isSlow(id string) bool {
	l.slowMu.Lock()
	defer l.slowMu.Unlock()
	return time.Since(l.slow[id]) < slowFor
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

// spread sends a batch to the journals that hold its runs, until each entry is in at least one. It returns false if ctx ended
// first.
func (l *Journals) spread(ctx context.Context, id string, batch []journal.Line) bool {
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
	kept := make([]bool, len(order))
	for i, key := range order {
		wg.Go(func() { kept[i] = l.spreadGroup(ctx, lines{fmt.Sprintf("%s.%d", id, i), groups[key]}) })
	}
	wg.Wait()
	for _, ok := range kept {
		if !ok {
			return false
		}
	}
	return true
}

func (l *Journals) spreadGroup(ctx context.Context, b lines) bool {
	for try := 1; ; try++ {
		good, err := l.spreadRound(ctx, l.candidates(b.list[0].Run), b)
		if good > 0 {
			return true
		}
		if try == 1 && ctx.Err() == nil {
			l.Logger.Warn("log lines wait: no node keeps them", "lines", len(b.list), "error", err)
		}
		if !clock.Pause(ctx, tryAgain) {
			return false
		}
	}
}

type copyAnswer struct {
	node string
	err  error
}

// spreadRound asks the first nodes at once, and the next one for each that fails or is slow. It returns how many nodes have
// the batch now, and the last failure.
func (l *Journals) spreadRound(ctx context.Context, nodes []string, b lines) (good int, failed error) {
	ctx, cancel := context.WithTimeout(ctx, maxRound)
	defer cancel()
	need := 0
	for _, id := range nodes {
		if !l.isSlow(id) {
			need++
		}
	}
	need = max(1, min(need, copies))
	hedge := time.NewTicker(hedgeAfter)
	defer hedge.Stop()
	answers := make(chan copyAnswer, len(nodes))
	busy := map[string]bool{} // true: took too long
	asked, waiting := 0, 0    // waiting: busy and not too long
	for good < need {
		for asked < len(nodes) && good+waiting < need {
			node := nodes[asked]
			busy[node], asked, waiting = false, asked+1, waiting+1
			go func() { answers <- copyAnswer{node, l.copyTo(ctx, node, b)} }()
		}
		if waiting == 0 && (good > 0 || len(busy) == 0) {
			break
		}
		select {
		case a := <-answers:
			if !busy[a.node] {
				waiting--
			}
			delete(busy, a.node)
			l.setSlow(a.node, a.err != nil)
			if a.err == nil {
				good++
			} else {
				failed = fmt.Errorf("node %s: %w", a.node, a.err)
			}
		case <-hedge.C:
			for node := range busy {
				busy[node] = true
				l.setSlow(node, true)
			}
			waiting = 0
		}
	}
	return good, failed
}

// copyTo sends a batch to a node, which writes it into its journal.
func (l *Journals) copyTo(ctx context.Context, node string, b lines) error {
	if node == l.Node {
		return l.write(ctx, b)
	}
	rc, err := l.Post(ctx, node, l.KeepPath, b.request())
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, rc)
	rc.Close()
	return err
}

// Keep writes the batch of another node into this node's journal.
func (l *Journals) Keep(ctx context.Context, b Batch) error {
	read := lines{id: b.ID}
	for i, text := range b.Entries {
		line, err := journal.ReadLine(text)
		if err != nil {
			return fmt.Errorf("line %d of a batch: %w", i, err)
		}
		read.list = append(read.list, line)
	}
	return l.write(ctx, read)
}

// write writes a batch into this node's journal. A repeat waits until the first request with the same id is over, and writes nothing if that one
// succeeded.
func (l *Journals) write(ctx context.Context, b lines) error {
	if l.Room != nil {
		if err := l.Room(false); err != nil {
			return err
		}
	}
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if l.batches.Has(b.id) {
		return nil
	}
	if err := l.Journal.Keep(ctx, b.list...); err != nil {
		return err
	}
	l.batches.Add(b.id)
	return nil
}
