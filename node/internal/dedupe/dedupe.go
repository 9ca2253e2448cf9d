// Package dedupe tracks recent IDs in order to detect duplicates.
package dedupe

import "github.com/cespare/xxhash/v2"

// maxIDs is how many IDs are retained.
const maxIDs = 1 << 17

// IDs holds the most recently added IDs, as 64-bit hashes. It is not safe for concurrent use.
type IDs struct {
	seen  map[uint64]bool
	order []uint64 // a ring buffer once it is full
	next  int
}

// New returns an empty set.
func New() *IDs { return &IDs{seen: map[uint64]bool{}} }

// Add adds an ID, evicting the oldest one if the set is full.
func (r *IDs) Add(id string) {
	h := xxhash.Sum64String(id)
	if r.seen[h] {
		return
	}
	r.seen[h] = true
	if len(r.order) < maxIDs {
		r.order = append(r.order, h)
		return
	}
	delete(r.seen, r.order[r.next])
	r.order[r.next] = h
	r.next = (r.next + 1) % maxIDs
}

// Has reports whether an ID was added recently.
func (r *IDs) Has(id string) bool { return r.seen[xxhash.Sum64String(id)] }
