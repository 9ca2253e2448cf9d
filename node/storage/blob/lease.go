package blob

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"sync"
	"time"
)

// Lease is how long a written blob is kept even if nothing references it. The row that references
// it must have been proposed by then. Writers may rely on half of the lease, which is one hour
// (../../RULES.md 11).
const Lease = 2 * time.Hour

// leases tracks the blobs written within the last Lease. Writes before this process started are
// unknown, so all blobs are leased at startup. It uses monotonic time, so a clock jump expires no
// lease.
type leases struct {
	mu       sync.Mutex // guards the fields below, and is held while a blob is removed
	now      func() time.Time
	process  string // distinguishes the marks of this process
	start    time.Time
	written  map[string]time.Time
	prunedAt time.Time
}

func newLeases() *leases {
	now := time.Now()
	return &leases{now: time.Now, process: rand.Text(), start: now, written: map[string]time.Time{}, prunedAt: now}
}

// renew starts a new lease on a blob.
func (l *leases) renew(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	l.written[key] = now
	if now.Sub(l.prunedAt) < Lease/4 {
		return
	}
	l.prunedAt = now
	for key, at := range l.written {
		if now.Sub(at) >= Lease {
			delete(l.written, key)
		}
	}
}

// Age ages all leases and claims by d, as if that time had passed. It is for tests.
func (l *Local) Age(d time.Duration) {
	l.claims.age(d)
	l.leases.mu.Lock()
	defer l.leases.mu.Unlock()
	l.leases.start = l.leases.start.Add(-d)
	for key, at := range l.leases.written {
		l.leases.written[key] = at.Add(-d)
	}
}

// expired reports whether a blob's lease has expired. l.mu must be held.
func (l *leases) expired(key string) bool {
	at, ok := l.written[key]
	if !ok {
		at = l.start
	}
	return l.now().Sub(at) >= Lease
}

// leased reports whether a blob has an unexpired lease.
func (l *Local) leased(key string) bool {
	l.leases.mu.Lock()
	defer l.leases.mu.Unlock()
	return !l.leases.expired(key)
}

// Unleased returns an iterator over the keys of the local blobs that are not leased.
func (l *Local) Unleased() iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for key, err := range l.Keys() {
			l.leases.mu.Lock()
			isExpired := err != nil || l.leases.expired(key)
			l.leases.mu.Unlock()
			if isExpired && !yield(key, err) {
				return
			}
		}
	}
}

// Remove removes an unreferenced blob unless it is leased, because a request may be about to
// reference a leased blob. Readers that have it open can continue.
func (l *Local) Remove(_ context.Context, key string) (removed bool, err error) {
	return l.removeIf(key, func() bool { return l.leases.expired(key) })
}

// Mark is a point in the lifetime of a store.
type Mark struct {
	Process string        `json:"process"`
	Uptime  time.Duration `json:"uptime"`
}

// Mark returns the current point.
func (l *Local) Mark() Mark {
	l.leases.mu.Lock()
	defer l.leases.mu.Unlock()
	return Mark{l.leases.process, l.leases.now().Sub(l.leases.start)}
}

// RemoveUnusedSince is like Remove, but ignores a lease that started before mark.
func (l *Local) RemoveUnusedSince(key string, mark Mark) (removed bool, err error) {
	return l.removeIf(key, func() bool {
		since := l.leases.start.Add(mark.Uptime)
		return mark.Process == l.leases.process && l.leases.now().Sub(since) < Lease && l.leases.written[key].Before(since)
	})
}

func (l *Local) removeIf(key string, isUnused func() bool) (removed bool, err error) {
	if err := CheckKey(key); err != nil {
		return false, err
	}
	l.leases.mu.Lock()
	defer l.leases.mu.Unlock()
	if !isUnused() {
		return false, nil
	}
	_, file := blobPath(key)
	err = l.root.Remove(file)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("cannot remove blob %s: %w", key, err)
	}
	return true, nil
}
