package blob

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Claim protects the blobs that one writer stores or holds until it is released, or for as long as
// a lease. A writer without a Claim is treated as an upload: its claim cannot be released, and
// survives a restart (../../RULES.md 14). The zero value is ready to use with one store.
type Claim struct {
	// CoversReads extends the claim to the blobs whose paths the writer obtains.
	CoversReads bool

	table atomic.Pointer[claims] // nil while no blob is claimed
}

type claimKey struct{}

// Context returns a context whose writes belong to c.
func (c *Claim) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, claimKey{}, c)
}

// AsUpload returns a context whose writes are uploads, even if ctx has a Claim.
func AsUpload(ctx context.Context) context.Context { return (*Claim)(nil).Context(ctx) }

// IsUpload reports whether ctx is that of an upload to this node.
func IsUpload(ctx context.Context) bool {
	return ctx.Value(writerKey{}) != nil && claimFrom(ctx) == nil
}

// ClaimUploads claims blobs that were uploaded to another node, so that they stay while it is
// offline.
func (l *Local) ClaimUploads(keys ...string) {
	defer l.claims.saveUploads()
	l.claims.add(nil, slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return CheckKey(key) != nil })...)
}

// claimFrom returns the claim of a context, or nil for an upload.
func claimFrom(ctx context.Context) *Claim {
	c, _ := ctx.Value(claimKey{}).(*Claim)
	return c
}

// IsEmpty reports whether c has nothing to release.
func (c *Claim) IsEmpty() bool { return c.table.Load() == nil }

// Release ends the protection of the blobs claimed so far. Every request that refers to them must
// have been committed or refused.
func (c *Claim) Release() {
	if t := c.table.Load(); t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.byWriter, c)
		c.table.Store(nil)
	}
}

// anyKey is claimed in place of the keys of uploads that were not recorded.
const anyKey = "*"

// claims holds the claims of this node's writers.
type claims struct {
	log uploadLog

	mu       sync.Mutex                      // guards the fields below
	byWriter map[*Claim]map[string]time.Time // when each key was claimed; uploads are under nil
	unsaved  []string                        // uploads that are not in the log yet
	obsolete bool                            // the log has uploads whose claims have expired
	prunedAt time.Time
}

func newClaims() *claims {
	return &claims{byWriter: map[*Claim]map[string]time.Time{}, prunedAt: time.Now()}
}

// add claims blobs. It must be called before any node is asked to lease them.
func (t *claims) add(c *Claim, keys ...string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if now.Sub(t.prunedAt) >= Lease/4 {
		t.pruneLocked()
	}
	claimed := t.byWriter[c]
	if claimed == nil {
		claimed = map[string]time.Time{}
		t.byWriter[c] = claimed
	}
	for _, key := range keys {
		if _, known := claimed[key]; c == nil && !known {
			t.unsaved = append(t.unsaved, key)
		}
		claimed[key] = now
	}
	if c != nil {
		c.table.Store(t)
	}
}

func (t *claims) pruneLocked() {
	t.prunedAt = time.Now()
	uploads := len(t.byWriter[nil])
	for c, claimed := range t.byWriter {
		maps.DeleteFunc(claimed, func(_ string, at time.Time) bool { return t.prunedAt.Sub(at) >= Lease })
		if len(claimed) == 0 {
			delete(t.byWriter, c)
		}
	}
	t.obsolete = t.obsolete || len(t.byWriter[nil]) < uploads
}

func (t *claims) age(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, claimed := range t.byWriter {
		for key, at := range claimed {
			claimed[key] = at.Add(-d)
		}
	}
}

// Claimed returns the keys that this node's writers have claimed, with duplicates. complete is
// false for the duration of a lease after the store was used without RecordUploads.
func (l *Local) Claimed() (keys []string, complete bool) {
	t := l.claims
	defer t.saveUploads()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pruneLocked()
	if _, unknown := t.byWriter[nil][anyKey]; unknown {
		return nil, false
	}
	for _, claimed := range t.byWriter {
		for key := range claimed {
			keys = append(keys, key)
		}
	}
	return keys, true
}

type writerKey struct{}

// asWriter marks ctx as that of a writer on this node. Copies for other nodes are not claimed here.
// The caller must call done before it acknowledges the write.
func (l *Local) asWriter(ctx context.Context) (_ context.Context, done func()) {
	done = func() {}
	if claimFrom(ctx) == nil {
		done = l.claims.saveUploads
	}
	return context.WithValue(ctx, writerKey{}, l), done
}

// claim claims blobs if ctx is that of a writer on this node.
func (l *Local) claim(ctx context.Context, keys ...string) {
	if ctx.Value(writerKey{}) == l && len(keys) > 0 {
		l.claims.add(claimFrom(ctx), keys...)
	}
}
