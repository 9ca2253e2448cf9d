package node

import (
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
)

// unconfirmed serves reads on a node that has had no contact with a leader since it started. Such a
// node cannot determine which entries of its log are committed, so Raft applies none. They are
// applied to a separate copy, because the next leader may replace the last entries, and a replica
// that had applied those could not continue.
type unconfirmed struct {
	mu     sync.Mutex   // guards the rest
	copy   *state.Store // nil until the first read
	behind time.Time    // when the replica, still replaying, was first seen with a leader
}

// maxReplayWait is how long the replica may replay before reads use it regardless.
const maxReplayWait = 5 * time.Second

// staleView returns this node's current state and how long ago it was up to date, or a negative
// duration if it never was.
func (n *Node) staleView() (*state.View, time.Duration, error) {
	contact := n.host.Contact()
	n.unconfirmed.mu.Lock()
	defer n.unconfirmed.mu.Unlock()
	l := &n.unconfirmed
	if contact < 0 && n.host.HasState() {
		if l.copy == nil {
			tables := state.New()
			if err := n.host.Unconfirmed(consensus.StoreMachine(tables)); err != nil {
				return nil, 0, err
			}
			l.copy = tables
		}
		return l.copy.View(), sinceLastEntry(l.copy.View()), nil
	}
	if l.copy != nil { // use the copy until the replica catches up, so reads never go back
		if l.behind.IsZero() {
			l.behind = time.Now()
		}
		if n.store.Index() < l.copy.Index() && time.Since(l.behind) < maxReplayWait {
			return l.copy.View(), sinceLastEntry(l.copy.View()), nil
		}
		l.copy = nil
	}
	return n.store.View(), contact, nil
}

func sinceLastEntry(v *state.View) time.Duration {
	if v.Index() == 0 {
		return -1
	}
	return max(time.Since(time.UnixMilli(v.Time())), 0)
}
