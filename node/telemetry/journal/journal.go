// Package journal stores the log lines of executions in files on this node, never in Raft.
package journal

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
)

const defaultMaxBytes = 1 << 30

// ErrStopped is returned by a journal that was stopped.
var ErrStopped = errors.New("the journal is stopped and no longer accepts entries")

// Options configures the sizes of a Journal. Zero values select the defaults.
type Options struct {
	MaxBytes int64 // total size of all segments; default 1 GiB. The oldest are dropped first
}

// Journal is the log of one node. It accepts entries until Stop, and queries even after that.
type Journal struct {
	dir         string
	id          string
	log         hclog.Logger
	maxBytes    int64
	segmentSize int64
	write       func(*os.File, []byte) (int, error)

	corruptRegions  atomic.Int64
	droppedSegments atomic.Int64

	writeLock chan struct{} // holds a token during a write; guards the next two fields
	stopped   bool
	failing   bool // the last write failed

	filesMu sync.Mutex // guards the next three fields and all segments
	shards  [shards][]*segment
	nextSeq uint64
	total   int64

	mu      sync.Mutex // guards the fields below
	subs    map[string]map[int]chan struct{}
	nextSub int
}

// Open opens the journal in a directory, and repairs files that a killed process has left
// incomplete.
func Open(dir string, logger hclog.Logger, o Options) (*Journal, error) {
	if o.MaxBytes == 0 {
		o.MaxBytes = defaultMaxBytes
	}
	if o.MaxBytes < 0 {
		return nil, errors.New("the journal's size must not be negative")
	}
	j := &Journal{
		dir: dir, log: logger.Named("journal"), maxBytes: o.MaxBytes,
		segmentSize: min(4<<20, max(1, o.MaxBytes/(4*shards))),
		write:       (*os.File).Write,
		writeLock:   make(chan struct{}, 1),
		subs:        map[string]map[int]chan struct{}{},
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("cannot create the journal directory: %w", err)
	}
	var err error
	if j.id, err = loadOrCreateID(filepath.Join(dir, "id")); err != nil {
		return nil, err
	}
	return j, j.load()
}

// loadOrCreateID returns the ID that identifies the journal in cursors. It is stored with the
// segments, so that an emptied directory becomes a different journal.
func loadOrCreateID(path string) (string, error) {
	b, err := os.ReadFile(path)
	if err == nil && len(strings.TrimSpace(string(b))) == 16 {
		return strings.TrimSpace(string(b)), nil
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("cannot read the journal ID: %w", err)
	}
	raw := make([]byte, 8)
	if _, err := rand.Read(raw); err != nil {
		return "", fmt.Errorf("cannot generate the journal ID: %w", err)
	}
	id := hex.EncodeToString(raw)
	if err := atomicfile.Write(path, []byte(id+"\n"), atomicfile.Options{}); err != nil {
		return "", fmt.Errorf("cannot write the journal ID: %w", err)
	}
	return id, nil
}

// Stop waits for any write in progress, and closes the segments. It is idempotent.
func (j *Journal) Stop() {
	j.writeLock <- struct{}{}
	defer func() { <-j.writeLock }()
	j.stopped = true
	if err := j.closeAll(); err != nil {
		j.log.Error("cannot close the journal cleanly", "error", err)
	}
}

// Stats holds counters since Open.
type Stats struct {
	Bytes           int64 // current size of all segments
	CorruptRegions  int64 // corrupt regions found
	DroppedSegments int64
}

// Stats returns the journal's counters.
func (j *Journal) Stats() Stats {
	j.filesMu.Lock()
	defer j.filesMu.Unlock()
	return Stats{Bytes: j.total, CorruptRegions: j.corruptRegions.Load(), DroppedSegments: j.droppedSegments.Load()}
}

// Subscribe returns a channel that fires when entries of a run have been written since the last
// receive, and a function that unsubscribes.
func (j *Journal) Subscribe(runID string) (<-chan struct{}, func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	id, c := j.nextSub, make(chan struct{}, 1)
	j.nextSub++
	if j.subs[runID] == nil {
		j.subs[runID] = map[int]chan struct{}{}
	}
	j.subs[runID][id] = c
	return c, func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		delete(j.subs[runID], id)
		if len(j.subs[runID]) == 0 {
			delete(j.subs, runID)
		}
	}
}

func (j *Journal) signal(run string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, c := range j.subs[run] {
		select {
		case c <- struct{}{}:
		default:
		}
	}
}
