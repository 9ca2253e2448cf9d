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
	replicationFactor = 3
	fetchTimeout      = 30 * time.Second // limits the wait for a missing holder, not a transfer that is making progress
	minRetryDelay     = 100 * time.Millisecond
	maxRetryDelay     = 2 * time.Second
	peerTimeout       = 5 * time.Second // a peer that transfers no bytes for this long is abandoned
)

// Peers is how a Mesh reaches the other nodes. Nodes are addressed by ID, and a peer's handlers
// operate on its Local store. All calls return when their context is done.
type Peers interface {
	// Live returns the members that gossip has not marked as gone, including this node.
	Live() []string
	// VotersMajority returns the minimum number of voters that store a committed entry.
	VotersMajority() int
	// Put returns nil only after the node has the content on disk. open may be called again for a
	// retry.
	Put(ctx context.Context, node, key string, open func() (io.ReadCloser, error)) error
	// Retain reports whether the node already has the blob as it would after Put, with a new lease.
	// It returns false if that is unknown.
	Retain(ctx context.Context, node, key string) bool
	// Get returns an error that wraps ErrNotFound if the node responds that it does not have the
	// blob.
	Get(ctx context.Context, node, key string) (io.ReadCloser, error)
}

// ExternalStore reads copies of blobs that are stored outside the nodes. It is used when no node
// has a copy.
type ExternalStore interface {
	// Get returns an error that wraps ErrNotFound if there is no such blob.
	Get(ctx context.Context, key string) (io.ReadCloser, error)
	// Retains reports whether a blob is stored externally and therefore needs no copies on nodes.
	Retains(ctx context.Context, key string) (bool, error)
}

// Config configures a Mesh.
type Config struct {
	Self  string // this node's ID
	Local *Local
	Peers Peers
	Log   hclog.Logger
	// External is the external storage that is read when no node has a blob. It may be nil.
	External ExternalStore
	// Leaving reports whether a node is being removed. Such a node receives no copies, but its
	// blobs are still read and copied to other nodes. Leaving may be nil.
	Leaving func(node string) bool
}

// Mesh is a Store over all nodes: it writes to enough of them and reads from any.
type Mesh struct {
	Config
	storing locks[fileID]

	mu       sync.Mutex // guards fetching
	fetching map[string]*fetch
}

// fetch is a copy in progress; err may be read when done is closed.
type fetch struct {
	done chan struct{}
	err  error
}

// maxFetchAttempts limits how many times a blob is fetched and stored again if the disk does not
// return what was written.
const maxFetchAttempts = 3

var _ Store = (*Mesh)(nil)

// NewMesh returns a Mesh. It starts no background work.
func NewMesh(c Config) *Mesh {
	c.Log = c.Log.Named("blob")
	return &Mesh{Config: c, fetching: map[string]*fetch{}}
}

// Rank orders nodes for a key by rendezvous hashing, identically on every node. The first nodes are
// the key's holders.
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

// Put stores content locally and on min(3, live) nodes, but never on fewer than a majority of the
// voters. It waits for them until ctx is done, and then returns ErrUnderReplicated with the reason.
func (m *Mesh) Put(ctx context.Context, r io.Reader) (string, int64, error) {
	return m.write(ctx, func(ctx context.Context, replicate replicateFunc) (string, int64, error) {
		return m.Local.put(ctx, "", m.Local.withSpaceCheck(ctx, r, true), replicate)
	})
}

// PutKey is like Put, for content that must have the given key.
func (m *Mesh) PutKey(ctx context.Context, key string, r io.Reader) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	_, _, err := m.write(ctx, func(ctx context.Context, replicate replicateFunc) (string, int64, error) {
		return m.Local.put(ctx, key, m.Local.withSpaceCheck(ctx, r, false), replicate)
	})
	return err
}

// Open reads a blob from the local store, falling back to its holders and then to any member. It
// retries for 30 seconds. A fetched copy is verified and kept locally.
func (m *Mesh) Open(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	for attempt := 1; ; attempt++ {
		r, size, err := m.Local.Open(ctx, key)
		if err == nil {
			m.Local.leases.renew(key) // so that the blob stays for the next reader
		}
		if err == nil || attempt > maxFetchAttempts {
			return r, size, err
		}
		if err := m.fetchShared(ctx, key, err); err != nil {
			return nil, 0, err
		}
	}
}

// Path is like Open, but returns the path of a read-only file, for a process on this node.
func (m *Mesh) Path(ctx context.Context, key string) (string, error) {
	if c := ClaimFrom(ctx); c != nil && c.CoversReads {
		m.Local.claims.add(claimant{claim: c}, key)
	}
	for attempt := 1; ; attempt++ {
		path, err := m.Local.Path(ctx, key)
		if err == nil {
			m.Local.leases.renew(key)
		}
		if err == nil || attempt > maxFetchAttempts {
			return path, err
		}
		if err := m.fetchShared(ctx, key, err); err != nil {
			return "", err
		}
	}
}

// Has reports whether a blob exists. It queries every member once and does not wait for those that
// are offline, so it returns quickly where Open would retry.
func (m *Mesh) Has(ctx context.Context, key string) (bool, error) {
	ok, err := m.Local.Has(ctx, key)
	if ok || err != nil {
		return ok, err
	}
	err = m.tryEachPeer(key, func(node string) error {
		ctx, cancel := context.WithTimeout(ctx, peerTimeout)
		defer cancel()
		r, err := m.Peers.Get(ctx, node, key)
		if err != nil {
			return err
		}
		_ = r.Close() // nothing was read
		return nil
	})
	if err != nil {
		if has, externalErr := m.hasExternal(ctx, key); has || externalErr != nil {
			return has, externalErr
		}
	}
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// hasExternal reports whether a blob is in external storage.
func (m *Mesh) hasExternal(ctx context.Context, key string) (bool, error) {
	if m.External == nil {
		return false, nil
	}
	r, err := m.External.Get(ctx, key)
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, r.Close()
}

// fetchShared fetches a copy after reading the local one has failed with cause. Concurrent callers
// for the same key share one fetch.
func (m *Mesh) fetchShared(ctx context.Context, key string, cause error) error {
	if key == ExpiredKey {
		return ErrExpired
	}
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
				return nil // the other caller's context ended, not ours, so retry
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
		m.Log.Warn("cannot read the local copy of a blob; fetching another copy", "blob", key, "error", cause)
	}
	f.err = m.fetch(ctx, key)
	m.mu.Lock()
	delete(m.fetching, key)
	m.mu.Unlock()
	close(f.done)
	return f.err
}

func (m *Mesh) fetch(ctx context.Context, key string) error {
	retryCtx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	for backoff := minRetryDelay; ; backoff = min(2*backoff, maxRetryDelay) {
		err := m.fetchRound(ctx, key)
		if err != nil && m.External != nil {
			err = m.fetchExternal(ctx, key, err)
		}
		if err == nil {
			return nil
		}
		if !clock.Sleep(retryCtx, backoff) {
			if ctx.Err() != nil {
				return fmt.Errorf("%w: %w", err, ctx.Err())
			}
			return err
		}
	}
}

// tryEachPeer calls try for the holders of key, then for all other nodes, until one call succeeds.
func (m *Mesh) tryEachPeer(key string, try func(node string) error) error {
	var failed []error
	for _, node := range Rank(key, m.Peers.Live()) {
		if node == m.Self {
			continue
		}
		err := try(node)
		if err == nil {
			return nil
		}
		if !errors.Is(err, ErrNotFound) {
			failed = append(failed, fmt.Errorf("node %s: %w", node, err))
		}
	}
	return noCopyError(key, failed)
}

// noCopyError returns the error for a blob that no node provided. failed holds the errors of nodes
// that may have it.
func noCopyError(key string, failed []error) error {
	if len(failed) == 0 {
		return notFound(key)
	}
	return fmt.Errorf("%w: %s: %w", ErrUnavailable, key, errors.Join(failed...))
}

// ReadAll reads a small blob into memory.
func ReadAll(ctx context.Context, s Store, key string, limit int64) ([]byte, error) {
	r, size, err := s.Open(ctx, key)
	if err != nil {
		return nil, err
	}
	if size > limit {
		return nil, errors.Join(fmt.Errorf("blob %s is %d bytes, and the limit is %d", key, size, limit), r.Close())
	}
	var buf bytes.Buffer
	_, err = buf.ReadFrom(&contextReader{ctx, r})
	return buf.Bytes(), errors.Join(err, r.Close())
}
