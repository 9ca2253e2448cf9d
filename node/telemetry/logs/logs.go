package logs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/node/internal/dedupe"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/hashicorp/go-hclog"
	"github.com/oklog/ulid/v2"
)

// Config connects Journals to their node.
type Config struct {
	Node    string // this node's ID
	Journal *journal.Journal
	// QueryPath and StorePath are the paths at which other nodes serve QueryLocal and Store.
	QueryPath, StorePath string
	// BatchDelay is how long an entry waits to be batched with others.
	BatchDelay time.Duration
	// Post sends a request to another node.
	Post func(ctx context.Context, node, path string, body []byte) (io.ReadCloser, error)
	// Peers returns the IDs of the other live nodes.
	Peers func() []string
	// CheckSpace returns an error if the disk is too full for another node's entries. It may be
	// nil.
	CheckSpace func(forLocalUse bool) error
	Logger     hclog.Logger
}

// Journals stores one kind of entry, log lines or metrics, in the journals of all nodes.
type Journals struct {
	*Queue
	Config

	writeSem chan struct{} // held while a batch is written; guards batches
	batches  *dedupe.IDs

	cancelRun context.CancelFunc // stops Run
	runDone   chan struct{}

	slowMu sync.Mutex           // guards slow
	slow   map[string]time.Time // nodes that did not respond in time, and when
}

// New returns a Journals that serves queries immediately, and replicates entries after Start.
func New(cfg Config) *Journals {
	l := &Journals{Config: cfg, writeSem: make(chan struct{}, 1), batches: dedupe.New()}
	l.Queue = newQueue(cfg.BatchDelay, l.replicate, cfg.Logger)
	return l
}

// Start starts replicating entries.
func (l *Journals) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	l.runDone, l.cancelRun = make(chan struct{}), cancel
	go func() { defer close(l.runDone); l.Run(ctx) }()
}

// Stop flushes the queue for at most two seconds, and then stops replicating.
func (l *Journals) Stop() {
	if l.cancelRun == nil {
		return // was not started
	}
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	l.Flush(ctx)
	l.cancelRun()
	<-l.runDone
}

// appendTimeout is the maximum time for which Append retries.
const appendTimeout = 10 * time.Second

var errNotStored = errors.New("no node can store log lines right now: check the disks that hold their data directories")

// Append stores a worker's entries with the same replication as the entries of this node's own
// executions. The batch ID makes retries idempotent. If the entries are numbered, a retry may even
// arrive through another node.
func (l *Journals) Append(batch string, entries []journal.Entry) error {
	if batch == "" {
		batch = ulid.Make().String()
	}
	var lines []journal.Line
	for i, e := range entries {
		if e.Origin == "" { // a retry gets the same numbers
			e.Origin, e.Seq = fmt.Sprintf("b%016x", xxhash.Sum64String(batch)), uint64(i+1)
		}
		line, err := journal.Encode(e)
		if err != nil {
			return err
		}
		lines = append(lines, line)
	}
	ctx, cancel := context.WithTimeout(context.Background(), appendTimeout)
	defer cancel()
	if !l.replicate(ctx, batch, lines) {
		return errNotStored
	}
	return nil
}

// localDrainTimeout is how long a query waits for the newest entries to be written.
const localDrainTimeout = 300 * time.Millisecond

// QueryLocal reads this node's journal, including entries that are still in the queue.
func (l *Journals) QueryLocal(ctx context.Context, q journal.Query) (journal.Page, error) {
	if q.After == "" { // a live tail would turn every line into a batch
		l.sendNow()
	}
	drainCtx, cancel := context.WithTimeout(ctx, localDrainTimeout)
	defer cancel()
	l.Drain(drainCtx)
	return l.Journal.Query(ctx, q)
}

// References returns the keys of all blobs that this node's journal references.
func (l *Journals) References() (keys []string, err error) {
	return keys, l.Journal.References(func(key string) { keys = append(keys, key) })
}

// How long a query waits for another node: slowQueryTimeout if the node was recently slow, and
// queryTimeout otherwise.
const (
	queryTimeout     = 2 * time.Second
	slowQueryTimeout = 200 * time.Millisecond
)

// Query queries all nodes and merges their results. It skips a node that does not respond; entries
// stored only on that node appear once it is back. If ctx is done, Query returns its error. If
// q.Timeout expires, the page records how far the search got.
func (l *Journals) Query(ctx context.Context, q journal.Query) (journal.Page, error) {
	return l.query(ctx, q, l.Peers())
}

// RunReader returns a function like Query for several queries of one run, without cursors. It finds
// all entries that were queued or stored before this call, but queries only the nodes that have other
// entries than this one. Usually none has.
func (l *Journals) RunReader(ctx context.Context, run string) journal.QueryFunc {
	probe := journal.Query{RunID: run, DigestOnly: true}
	before, _ := l.Journal.Digest(run) // after an error it is 0, and matches no entries
	pages := l.queryPeers(ctx, probe, l.Peers(), queryTimeout)()
	after, _ := l.Journal.Digest(run) // by now, it covers what the others had queued
	var nodes []string
	for id, page := range pages {
		if page.Digest == nil || !slices.Contains([]uint64{0, before, after}, *page.Digest) {
			nodes = append(nodes, id)
		}
	}
	return func(ctx context.Context, q journal.Query) (journal.Page, error) {
		if page, err := l.query(ctx, q, nodes); err == nil {
			return page, nil
		}
		return l.Query(ctx, q) // this node's copy may be unreadable
	}
}

// query is like Query, for this node and the given ones.
func (l *Journals) query(ctx context.Context, q journal.Query, nodes []string) (journal.Page, error) {
	limit := q.Limit
	if limit <= 0 || limit > journal.MaxPage {
		limit = journal.MaxPage
	}
	var newerCursor journal.Cursor // from the first page
	for start := time.Now(); ; {
		page, err := l.queryNodes(ctx, q, limit, nodes, queryTimeout)
		if newerCursor == "" {
			newerCursor = page.NewerCursor
		}
		page.NewerCursor = newerCursor
		if err != nil || len(page.Entries) > 0 || !page.More || q.Timeout > 0 && time.Since(start) > q.Timeout {
			return page, err
		}
		q.After = page.Cursor // the page held only duplicates of earlier entries, or the search is unfinished
	}
}

// definitionsTimeout limits the wait for the metric definitions of other nodes.
const definitionsTimeout = 300 * time.Millisecond

// Definitions returns the entries that define how a run's metrics are plotted. It queries this node
// and the two highest-ranked nodes for the run: one of them has each entry, unless it was offline
// when the entry was written. Run documents are read often, so it does not query every node.
func (l *Journals) Definitions(ctx context.Context, run string) []journal.Entry {
	nodes := blob.Rank(run, l.Peers())
	page, err := l.queryNodes(ctx, journal.Query{RunID: run, Kind: journal.Definitions}, journal.MaxPage, nodes[:min(len(nodes), replicationFactor-1)], definitionsTimeout)
	if err != nil {
		l.Logger.Warn("cannot read metric definitions", "run", run, "error", err)
	} else if page.More {
		l.Logger.Warn("the search for metric definitions stopped early, so some may be missing", "run", run)
	}
	return page.Entries
}

// queryNodes reads the journals of this node and of the given nodes, and merges the pages. It skips
// the nodes that take longer than maxWait. This node always contributes what it has found.
func (l *Journals) queryNodes(ctx context.Context, q journal.Query, limit int, nodes []string, maxWait time.Duration) (journal.Page, error) {
	wait := l.queryPeers(ctx, q, nodes, maxWait)
	localQuery := q
	localQuery.Timeout = queryTimeout / 2
	local, err := l.QueryLocal(ctx, localQuery)
	pages := slices.Collect(maps.Values(wait()))
	unresponsive := len(nodes) - len(pages)
	var patternErr *journal.BadPatternError
	switch {
	case err == nil:
		pages = append(pages, local)
	case len(pages) == 0 || ctx.Err() != nil || errors.Is(err, journal.ErrBadCursor) || errors.As(err, &patternErr):
		return journal.Page{}, err
	default: // the other nodes have copies
		l.Logger.Error("cannot read this node's journal", "error", err)
	}
	unfinished := false
	if q.Kind == journal.Definitions {
		// Merge holds back what follows an unfinished page, but definitions have no next page.
		for i := range pages {
			unfinished = unfinished || pages[i].More
			pages[i].More = false
		}
	}
	page, err := journal.Merge(limit, q.After, pages...)
	page.More, page.Unresponsive = page.More || unfinished, unresponsive
	return page, err
}

// queryPeers starts a query on other nodes. The function that it returns waits for at most maxWait, and
// returns the pages of the nodes that have responded.
func (l *Journals) queryPeers(
	ctx context.Context, q journal.Query, nodes []string, maxWait time.Duration,
) (wait func() map[string]journal.Page) {
	var mu sync.Mutex // guards pages
	pages := map[string]journal.Page{}
	var wg sync.WaitGroup
	for _, id := range nodes {
		wg.Go(func() {
			timeout := queryTimeout
			if l.isSlow(id) {
				timeout = slowQueryTimeout
			}
			ctx, cancel := context.WithTimeout(ctx, min(timeout, maxWait))
			defer cancel()
			q := q
			q.Timeout = timeout / 2 // a longer search continues in the next request
			page, err := l.queryRemote(ctx, id, q)
			if err != nil {
				l.setSlow(id, ctx.Err() != nil)
				l.Logger.Debug("node did not respond to a log query", "node", id, "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			pages[id] = page
		})
	}
	return func() map[string]journal.Page {
		wg.Wait()
		return pages
	}
}

// maxResponseBytes limits the size of a page from another node.
const maxResponseBytes = 64 << 20

// queryRemote runs QueryLocal on another node.
func (l *Journals) queryRemote(ctx context.Context, node string, q journal.Query) (page journal.Page, err error) {
	body, err := json.Marshal(q)
	if err != nil {
		return page, err
	}
	rc, err := l.Post(ctx, node, l.QueryPath, body)
	if err != nil {
		return page, err
	}
	defer rc.Close()
	data, err := io.ReadAll(io.LimitReader(rc, maxResponseBytes))
	if err != nil {
		return page, err
	}
	return page, json.Unmarshal(data, &page)
}

// tailPollInterval is how often a live tail polls the other nodes.
const tailPollInterval = 200 * time.Millisecond

// Signal returns a channel that fires when a run may have new entries: immediately for this node's
// entries, and within tailPollInterval for other nodes' entries. The returned function
// unsubscribes.
func (l *Journals) Signal(run string) (<-chan struct{}, func()) {
	local, cancel := l.Journal.Subscribe(run)
	out, stop := make(chan struct{}, 1), make(chan struct{})
	go func() {
		ticker := time.NewTicker(tailPollInterval)
		defer ticker.Stop()
		for {
			select {
			case <-local:
			case <-ticker.C:
				if len(l.Peers()) == 0 {
					continue
				}
			case <-stop:
				return
			}
			select {
			case out <- struct{}{}:
			default:
			}
		}
	}()
	return out, func() { cancel(); close(stop) }
}
