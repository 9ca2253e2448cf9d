package journal

import (
	"crypto/rand"
	"sync"
)

// maxNumberedRuns limits the number of runs that a Numbering tracks.
const maxNumberedRuns = 100_000

// Numbering assigns each entry an identity: a random origin, and a sequence number that increases
// by one with each entry of a run. The identity deduplicates the copies of an entry in several
// journals. A process uses a new origin each time it starts, so that no number is ever reused.
type Numbering struct {
	mu     sync.Mutex // guards the fields below
	origin string
	last   map[string]uint64 // by run
}

// NewNumbering returns a Numbering with a new origin.
func NewNumbering() *Numbering {
	return &Numbering{origin: newOrigin(), last: map[string]uint64{}}
}

func newOrigin() string { return rand.Text()[:13] } // 65 bits

// Stamp assigns an identity to e unless it already has one.
func (n *Numbering) Stamp(e *Entry) {
	if e.Origin != "" {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, known := n.last[e.RunID]; !known && len(n.last) >= maxNumberedRuns {
		n.origin, n.last = newOrigin(), map[string]uint64{}
	}
	n.last[e.RunID]++
	e.Origin, e.Seq = n.origin, n.last[e.RunID]
}
