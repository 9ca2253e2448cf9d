package blob

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/hashicorp/go-hclog"
)

const (
	copies     = 3
	fetchFor   = 30 * time.Second // a missing holder is waited for, not a transfer that moves
	retryFirst = 100 * time.Millisecond
	retryMax   = 2 * time.Second
	patience   = 5 * time.Second // a peer that moves no byte for so long is given up
)

// Peers is how a Mesh reaches the other nodes. Nodes are named by node id; a
// peer's handlers work on its Local store. All calls end with their context.
type Peers interface {
	// Live lists the members that are not gone, this node among them.
	Live() []string
	// VotersMajority is the number of voters that a committed entry is on at least.
	VotersMajority() int
	// Put returns nil only after the node has the content on its disk. open
	// may be called again for another try.
	Put(ctx context.Context, node, key string, open func() (io.ReadCloser, error)) error
	// Get returns ErrNotFound, wrapped, if the node answered that it has none.
	Get(ctx context.Context, node, key string) (io.ReadCloser, error)
}

// Beyond reads copies of blobs that are kept beside those of the nodes, when no node has one.
type Beyond interface {
	// Get returns ErrNotFound, wrapped, if there is none.
	Get(ctx context.Context, key string) (io.ReadCloser, error)
	// Keeps tells whether a blob needs no copies on nodes, as it is kept there.
	Keeps(ctx context.Context, key string) (bool, error)
}

// Config says what a Mesh reads and writes.
type Config struct {
	Self  string // the id of this node
	Local *Local
	Peers Peers
	Log   hclog.Logger
	// Beyond is read when no node has a blob. It may be nil.
	Beyond Beyond
	// Leaving tells which nodes get no copies, because they are being removed. Their blobs are read and copied to others. It may be nil.
	Leaving func(node string) bool
}

// Mesh is a Store over all nodes: it writes to enough of them and reads from any.
type Mesh struct {
	Config
	mu       sync.Mutex // guards fetching
	fetching map[string]*fetch
}

// fetch is a copy in progress; err may be read when done is closed.
type fetch struct {
	done chan struct{}
	err  error
}

// tries bounds how often a blob is stored again if the disk does not return what was written.
const tries = 3

var _ Store = (*Mesh)(nil)

// NewMesh starts nothing: all work is done in the calls.
func NewMesh(c Config) *Mesh {
	c.Log = c.Log.Named("blob")
	return &Mesh{Config: c, fetching: map[string]*fetch{}}
}

// Rank orders nodes for a key, the same everywhere: the first ones hold it.
func Rank(key string, nodes []string) []string {
	type scored struct {
		node  string
		score uint64
	}
	all := make([]scored, 0, len(nodes))
	for _, n := range nodes {
		all = append(all, scored{n, xxhash.Sum64String(n + "\x00" + key)})
	}
	slices.SortFunc(all, func(a, b scored) int {
		return cmp.Or(cmp.Compare(b.score, a.score), cmp.Compare(a.node, b.node))
	})
	out := make([]string, 0, len(all))
	for _, s := range all {
		out = append(out, s.node)
	}
	return slices.Compact(out)
}

// Put stores content here and on min(3, live) nodes, never fewer than a
// majority of the voters. It waits for them as long as ctx allows, then
// returns ErrShort with the reason.
func (m *Mesh) Put(ctx context.Context, r io.Reader) (string, int64, error) {
	key, size, err := m.Local.Put(ctx, r)
	if err != nil {
		return "", 0, err
	}
	return key, size, m.spread(ctx, key, size)
}

// PutKey is Put for content that must have this key.
func (m *Mesh) PutKey(ctx context.Context, key string, r io.Reader) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	got, size, err := m.Local.put(ctx, key, m.Local.roomy(r, false))
	if err != nil {
		return err
	}
	return m.spread(ctx, got, size)
}

// Open reads the blob here, else from its holders, else from any member. It tries for 30 seconds. A fetched copy is checked and stays here.
func (m *Mesh) Open(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	for try := 1; ; try++ {
		r, size, err := m.Local.Open(ctx, key)
		if err == nil {
			m.Local.leases.renew(key) // so that the blob stays for the next reader
		}
		if err == nil || try > tries {
			return r, size, err
		}
		if err := m.bring(ctx, key, err); err != nil {
			return nil, 0, err
		}
	}
}

// Path is Open for a process of this node: a file that it may only read.
func (m *Mesh) Path(ctx context.Context, key string) (string, error) {
	for try := 1; ; try++ {
		path, err := m.Local.Path(ctx, key)
		if err == nil {
			m.Local.leases.renew(key)
		}
		if err == nil || try > tries {
			return path, err
		}
		if err := m.bring(ctx, key, err); err != nil {
			return "", err
		}
	}
}

// Has asks every member once and does not wait for those that are away, so it answers quickly where Open would try again.
func (m *Mesh) Has(ctx context.Context, key string) (bool, error) {
	ok, err := m.Local.Has(ctx, key)
	if ok || err != nil {
		return ok, err
	}
	err = m.round(key, func(node string) error {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		r, err := m.Peers.Get(ctx, node, key)
		if err != nil {
			return err
		}
		_ = r.Close() // nothing was read
		return nil
	})
	if err != nil {
		if has, beyond := m.isBeyond(ctx, key); has || beyond != nil {
			return has, beyond
		}
	}
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// isBeyond tells whether a blob is beyond the nodes.
func (m *Mesh) isBeyond(ctx context.Context, key string) (bool, error) {
	if m.Beyond == nil {
		return false, nil
	}
	r, err := m.Beyond.Get(ctx, key)
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, r.Close()
}

// bring fetches a copy after the local one failed with cause. One caller fetches, and the others that want the same key wait for it.
func (m *Mesh) bring(ctx context.Context, key string, cause error) error {
	if errors.Is(cause, ErrBadKey) || ctx.Err() != nil {
		return cause
	}
	m.mu.Lock()
	f := m.fetching[key]
	if f != nil {
		m.mu.Unlock()
		select {
		case <-f.done:
			if errors.Is(f.err, context.Canceled) || errors.Is(f.err, context.DeadlineExceeded) {
				return nil // it was that caller's time, not ours: look again
			}
			return f.err
		case <-ctx.Done():
			return fmt.Errorf("%w: %s: %w", ErrUnavailable, key, ctx.Err())
		}
	}
	f = &fetch{done: make(chan struct{})}
	m.fetching[key] = f
	m.mu.Unlock()
	if !errors.Is(cause, ErrNotFound) {
		m.Log.Warn("a blob cannot be read here, another copy is fetched", "blob", key, "error", cause)
	}
	f.err = m.fetch(ctx, key)
	m.mu.Lock()
	delete(m.fetching, key)
	m.mu.Unlock()
	close(f.done)
	return f.err
}

func (m *Mesh) fetch(ctx context.Context, key string) error {
	limit, cancel := context.WithTimeout(ctx, fetchFor)
	defer cancel()
	for wait := retryFirst; ; wait = min(2*wait, retryMax) {
		err := m.fetchRound(ctx, key)
		if err != nil && m.Beyond != nil {
			err = m.fromBeyond(ctx, key, err)
		}
		if err == nil {
			return nil
		}
		if !clock.Pause(limit, wait) {
			if ctx.Err() != nil {
				return fmt.Errorf("%w: %w", err, ctx.Err())
			}
			return err
		}
	}
}

// round asks the holders, then all others, until one succeeds.
func (m *Mesh) round(key string, ask func(node string) error) error {
	var failed []error
	for _, node := range Rank(key, m.Peers.Live()) {
		if node == m.Self {
			continue
		}
		err := ask(node)
		if err == nil {
			return nil
		}
		if !errors.Is(err, ErrNotFound) {
			failed = append(failed, fmt.Errorf("node %s: %w", node, err))
		}
	}
	return nowhere(key, failed)
}

// nowhere is the error if no node had the blob. failed are the errors of nodes that may have it.
func nowhere(key string, failed []error) error {
	if len(failed) == 0 {
		return notFound(key)
	}
	return fmt.Errorf("%w: %s: %w", ErrUnavailable, key, errors.Join(failed...))
}

// Content reads a small blob whole.
func Content(ctx context.Context, s Store, key string, limit int64) ([]byte, error) {
	r, size, err := s.Open(ctx, key)
	if err != nil {
		return nil, err
	}
	if size > limit {
		return nil, errors.Join(fmt.Errorf("blob %s has %d bytes, at most %d can be taken here", key, size, limit), r.Close())
	}
	var buf bytes.Buffer
	_, err = buf.ReadFrom(&reader{ctx, r})
	return buf.Bytes(), errors.Join(err, r.Close())
}
