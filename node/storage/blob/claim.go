package blob

import (
	"context"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Claim protects the blobs that one writer stores or holds until it is released, or for as long as
// a lease. A writer without a Claim is treated as an upload: its claim survives a restart, and can
// be released only if it has a name (../../RULES.md 14). The zero value is ready to use with one
// store.
type Claim struct {
	// CoversReads extends the claim to the blobs whose paths the writer obtains.
	CoversReads bool
	// NoExpiry makes the claim last until it is released.
	NoExpiry bool

	table     atomic.Pointer[claims] // nil while no blob is claimed
	onRelease atomic.Pointer[func()]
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
	return ctx.Value(writerKey{}) != nil && ClaimFrom(ctx) == nil
}

type uploadNameKey struct{}

// WithUploadName returns a context whose uploads are claimed under a name, for ReleaseUploads.
func WithUploadName(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, uploadNameKey{}, name)
}

// UploadName returns the name that WithUploadName has set, or "".
func UploadName(ctx context.Context) string {
	name, _ := ctx.Value(uploadNameKey{}).(string)
	return name
}

// ClaimUploads claims blobs that were uploaded to another node, so that they stay while it is
// offline. name is as in UploadName.
func (l *Local) ClaimUploads(name string, keys ...string) {
	defer l.claims.saveUploads()
	l.claims.add(claimant{name: name}, slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return CheckKey(key) != nil })...)
}

// ReleaseUploads is like Claim.Release for the uploads with the given names. Those from before a
// restart have lost their names.
func (l *Local) ReleaseUploads(names []string) {
	t := l.claims
	defer t.saveUploads()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range names {
		if name != "" {
			t.released += len(t.byWriter[claimant{name: name}])
			delete(t.byWriter, claimant{name: name})
		}
	}
	t.obsolete = t.obsolete || t.released > t.countUploadsLocked()/4 // amortizes rewriting the log
}

// ClaimFrom returns the claim of a context, or nil for an upload.
func ClaimFrom(ctx context.Context) *Claim {
	c, _ := ctx.Value(claimKey{}).(*Claim)
	return c
}

// OnRelease sets the function that the next Release calls. It must not block.
func (c *Claim) OnRelease(f func()) { c.onRelease.Store(&f) }

// IsEmpty reports whether c has nothing to release.
func (c *Claim) IsEmpty() bool { return c.table.Load() == nil && c.onRelease.Load() == nil }

// Release ends the protection of the blobs claimed so far. Every request that refers to them must
// have been committed or refused.
func (c *Claim) Release() {
	if f := c.onRelease.Swap(nil); f != nil {
		(*f)()
	}
	if t := c.table.Load(); t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.byWriter, claimant{claim: c})
		c.table.Store(nil)
	}
}

// claimant identifies a writer. The zero value stands for all uploads without a name.
type claimant struct {
	claim *Claim // nil for uploads
	name  string
}

// anyKey is claimed in place of the keys of uploads that were not recorded.
const anyKey = "*"

// claims holds the claims of this node's writers.
type claims struct {
	log uploadLog

	mu       sync.Mutex                        // guards the fields below
	byWriter map[claimant]map[string]time.Time // when each key was claimed
	unsaved  []string                          // uploads that are not in the log yet
	obsolete bool                              // the log has uploads whose claims have expired
	released int                               // uploads that are still in the log after their release
	prunedAt time.Time
}

func newClaims() *claims {
	return &claims{byWriter: map[claimant]map[string]time.Time{}, prunedAt: time.Now()}
}

// add claims blobs. It must be called before any node is asked to lease them.
func (t *claims) add(c claimant, keys ...string) {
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
		if _, known := claimed[key]; c.claim == nil && !known {
			t.unsaved = append(t.unsaved, key)
		}
		claimed[key] = now
	}
	if c.claim != nil {
		c.claim.table.Store(t)
	}
}

func (t *claims) pruneLocked() {
	t.prunedAt = time.Now()
	uploads := t.countUploadsLocked()
	for c, claimed := range t.byWriter {
		if c.claim != nil && c.claim.NoExpiry {
			continue
		}
		maps.DeleteFunc(claimed, func(_ string, at time.Time) bool { return t.prunedAt.Sub(at) >= Lease })
		if len(claimed) == 0 {
			delete(t.byWriter, c)
		}
	}
	t.obsolete = t.obsolete || t.released > 0 || t.countUploadsLocked() < uploads
}

func (t *claims) countUploadsLocked() (n int) {
	for c, claimed := range t.byWriter {
		if c.claim == nil {
			n += len(claimed)
		}
	}
	return n
}

func (t *claims) has(key string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, claimed := range t.byWriter {
		if _, ok := claimed[key]; ok {
			return true
		}
	}
	return false
}

// Evict removes a blob despite its lease, unless it is claimed. It is for a store that is a cache.
// The space returns when the caller calls free, which may take seconds for a large file.
func (l *Local) Evict(key string) (free func(), err error) {
	var f *os.File
	_, err = l.removeIf(key, func() bool {
		_, file := blobPath(key)
		f, _ = l.root.Open(file) // without it, the removal frees the space itself
		return !l.claims.has(key)
	})
	return func() { _ = f.Close() }, err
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
	if _, unknown := t.byWriter[claimant{}][anyKey]; unknown {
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
	if ClaimFrom(ctx) == nil {
		done = l.claims.saveUploads
	}
	return context.WithValue(ctx, writerKey{}, l), done
}

// claim claims blobs if ctx is that of a writer on this node.
func (l *Local) claim(ctx context.Context, keys ...string) {
	if ctx.Value(writerKey{}) == l && len(keys) > 0 {
		c := claimant{claim: ClaimFrom(ctx)}
		if c.claim == nil {
			c.name = UploadName(ctx)
		}
		l.claims.add(c, keys...)
	}
}
