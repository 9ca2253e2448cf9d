// Package dedupe remembers the latest ids of something that may arrive twice.
package dedupe

import "github.com/cespare/xxhash/v2"

// most is how many ids are remembered.
const most = 1 << 17

// IDs holds the latest ids that were added, as 64-bit hashes. It has no lock of its own.
type IDs struct {
	known map[uint64]bool
	order []uint64 // a ring once it is full
	next  int
}

// New returns an empty memory.
func New() *IDs { return &IDs{known: map[uint64]bool{}} }

// Add remembers an id, and forgets the oldest one if there are too many.
func (r *IDs) Add(id string) {
	h := xxhash.Sum64String(id)
	if r.known[h] {
		return
	}
	r.known[h] = true
	if len(r.order) < most {
		r.order = append(r.order, h)
		return
	}
	delete(r.known, r.order[r.next])
	r.order[r.next] = h
	r.next = (r.next + 1) % most
}

// Has tells whether an id was added lately.
func (r *IDs) Has(id string) bool { return r.known[xxhash.Sum64String(id)] }
