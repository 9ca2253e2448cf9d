package logs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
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
	Node    string // the id of this node
	Journal *journal.Journal
	// QueryPath and KeepPath are where other nodes answer Local and Keep.
	QueryPath, KeepPath string
	// Gather is how long an entry waits for others to share a batch with.
	Gather time.Duration
	// Post sends a request to another node.
	Post func(ctx context.Context, node, path string, body []byte) (io.ReadCloser, error)
	// Others are the ids of the other live nodes.
	Others func() []string
	// Room returns an error if the disk is too full for another node's entries. It may be nil.
	Room   func(own bool) error
	Logger hclog.Logger
}

// Journals is one kind of entries, lines or metrics, in the journals of all nodes.
type Journals struct {
	*Queue
	Config

	turn    chan struct{} // held while a batch is written; guards batches
	batches *dedupe.IDs

	end   context.CancelFunc // of Run
	ended chan struct{}

	slowMu sync.Mutex           // guards slow
	slow   map[string]time.Time // nodes that did not answer in time, and when
}

// New prepares Journals. They answer queries at once, and copy entries after Start.
func New(cfg Config) *Journals {
	l := &Journals{Config: cfg, turn: make(chan struct{}, 1), batches: dedupe.New()}
	l.Queue = newQueue(cfg.Gather, l.spread, cfg.Logger)
	return l
}

// Start begins to copy.
func (l *Journals) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	l.ended, l.end = make(chan struct{}), cancel
	go func() { defer close(l.ended); l.Run(ctx) }()
}

// Stop copies the entries in the queue, for two seconds at most, and ends.
func (l *Journals) Stop() {
	if l.end == nil {
		return // was not started
	}
	ctx, cancel := context.WithTimeout(context.Background(), fullAnswer)
	defer cancel()
	l.Flush(ctx)
	l.end()
	<-l.ended
}

// appendPatience is how long Append tries.
const appendPatience = 10 * time.Second

var errNotKept = errors.New("no node keeps log lines now: look at the disks of their data directories")

// Append keeps the entries of a worker, in as many journals as those of this node's own executions. The batch's id makes a repeat
// harmless. If the entries are numbered, the repeat may even come through another node.
func (l *Journals) Append(batch string, entries []journal.Entry) error {
	if batch == "" {
		batch = ulid.Make().String()
	}
	var lines []journal.Line
	for i, e := range entries {
		if e.Origin == "" { // a repeat gets the same numbers
			e.Origin, e.Seq = fmt.Sprintf("b%016x", xxhash.Sum64String(batch)), uint64(i+1)
		}
		line, err := journal.Encode(e)
		if err != nil {
			return err
		}
		lines = append(lines, line)
	}
	ctx, cancel := context.WithTimeout(context.Background(), appendPatience)
	defer cancel()
	if !l.spread(ctx, batch, lines) {
		return errNotKept
	}
	return nil
}

// localPatience is how long a query waits for the newest entries to be written.
const localPatience = 300 * time.Millisecond

// Local reads this node's journal, including entries that are still in the queue.
func (l *Journals) Local(ctx context.Context, q journal.Query) (journal.Page, error) {
	short, cancel := context.WithTimeout(ctx, localPatience)
	defer cancel()
	l.drain(short)
	return l.Journal.Query(ctx, q)
}

// References gives the keys of all blobs that this node's journal refers to.
func (l *Journals) References() (keys []string, err error) {
	return keys, l.Journal.References(func(key string) { keys = append(keys, key) })
}

// A query waits this long for another node: slowAnswer if the node was slow a moment ago, fullAnswer otherwise.
const (
	fullAnswer = 2 * time.Second
	slowAnswer = 200 * time.Millisecond
)

// Query asks all nodes and merges their answers. It leaves out a node that does not answer: entries that only this node has
// appear when it is back. If ctx ends, Query returns its error. If q.Patience does, the page says how far the search has come.
func (l *Journals) Query(ctx context.Context, q journal.Query) (journal.Page, error) {
	limit := q.Limit
	if limit <= 0 || limit > journal.MaxPage {
		limit = journal.MaxPage
	}
	var later journal.Cursor // from the first page
	for began := time.Now(); ; {
		page, err := l.ask(ctx, q, limit, l.Others())
		if later == "" {
			later = page.Later
		}
		page.Later = later
		if err != nil || len(page.Entries) > 0 || !page.More || q.Patience > 0 && time.Since(began) > q.Patience {
			return page, err
		}
		q.After = page.Cursor // the page held only copies of earlier entries, or the search goes on
	}
}

// definitionPatience is how long a document waits for the definitions of its metrics.
const definitionPatience = 300 * time.Millisecond

// Definitions reads how the metrics of a run are drawn. It asks this node and the first two of the run's rank: one of them has
// each entry, unless it was away when the entry was written. Run documents are read often, so it does not ask every node.
func (l *Journals) Definitions(ctx context.Context, run string) []journal.Entry {
	ctx, cancel := context.WithTimeout(ctx, definitionPatience)
	defer cancel()
	nodes := blob.Rank(run, l.Others())
	page, err := l.ask(ctx, journal.Query{RunID: run, Kind: journal.Definitions}, journal.MaxPage, nodes[:min(len(nodes), copies-1)])
	if err != nil {
		l.Logger.Warn("the definitions of metrics cannot be read", "run", run, "error", err)
	}
	return page.Entries
}

// ask reads this node's journal and those of others, and merges the pages.
func (l *Journals) ask(ctx context.Context, q journal.Query, limit int, nodes []string) (journal.Page, error) {
	var mu sync.Mutex // guards pages
	var pages []journal.Page
	asked := len(nodes)
	var wg sync.WaitGroup
	for _, id := range nodes {
		wg.Go(func() {
			patience := fullAnswer
			if l.isSlow(id) {
				patience = slowAnswer
			}
			ctx, cancel := context.WithTimeout(ctx, patience)
			defer cancel()
			q := q
			q.Patience = patience / 2 // a search that takes longer goes on with the next question
			page, err := l.remote(ctx, id, q)
			if err != nil {
				l.setSlow(id, ctx.Err() != nil)
				l.Logger.Debug("a node does not answer for its logs", "node", id, "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			pages = append(pages, page)
		})
	}
	own := q
	own.Patience = fullAnswer / 2
	mine, err := l.Local(ctx, own)
	wg.Wait()
	pages = slices.DeleteFunc(pages, func(p journal.Page) bool { return !q.Answers(p) })
	silent := asked - len(pages)
	var pattern *journal.BadPatternError
	switch {
	case err == nil:
		pages = append(pages, mine)
	case len(pages) == 0 || ctx.Err() != nil || errors.Is(err, journal.ErrBadCursor) || errors.As(err, &pattern):
		return journal.Page{}, err
	default: // the others have copies
		l.Logger.Error("this node's own journal cannot be read", "error", err)
	}
	page, err := journal.Merge(limit, q.After, pages...)
	page.Silent = silent
	return page, err
}

// maxAnswer bounds a page that another node sends.
const maxAnswer = 64 << 20

// remote asks another node for what Local gives there.
func (l *Journals) remote(ctx context.Context, node string, q journal.Query) (page journal.Page, err error) {
	body, err := json.Marshal(q)
	if err != nil {
		return page, err
	}
	rc, err := l.Post(ctx, node, l.QueryPath, body)
	if err != nil {
		return page, err
	}
	defer rc.Close()
	data, err := io.ReadAll(io.LimitReader(rc, maxAnswer))
	if err != nil {
		return page, err
	}
	return page, json.Unmarshal(data, &page)
}

// tailEvery is how often a live tail asks the other nodes.
const tailEvery = 200 * time.Millisecond

// Signal returns a channel that fires when a run may have new entries: at once for this node's, within tailEvery for the others'. The
// caller calls the function when it has seen enough.
func (l *Journals) Signal(run string) (<-chan struct{}, func()) {
	mine, cancel := l.Journal.Subscribe(run)
	out, stop := make(chan struct{}, 1), make(chan struct{})
	go func() {
		ticker := time.NewTicker(tailEvery)
		defer ticker.Stop()
		for {
			select {
			case <-mine:
			case <-ticker.C:
				if len(l.Others()) == 0 {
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
