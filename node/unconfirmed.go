package node

import (
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
)

// unconfirmedState serves reads on a node that has had no contact with a leader since it started.
// Such a node cannot determine which entries of its log are committed, so Raft applies none. The
// entries are applied to a separate copy of the state instead, because the next leader may
// overwrite the last entries, and a replica that had applied them could not continue.
type unconfirmedState struct {
	mu          sync.Mutex   // guards the fields below
	store       *state.Store // nil until the first read
	behindSince time.Time    // when the replica, still replaying, was first seen with a leader
}

// maxReplayWait is how long the replica may replay before reads use it regardless.
const maxReplayWait = 5 * time.Second

// staleView returns this node's current state and how long ago it was up to date, or a negative
// duration if it never was.
func (n *Node) staleView() (*state.View, time.Duration, error) {
	sinceContact := n.host.SinceContact()
	n.unconfirmed.mu.Lock()
	defer n.unconfirmed.mu.Unlock()
	u := &n.unconfirmed
	if sinceContact < 0 && n.host.HasState() {
		if u.store == nil {
			tables := state.New()
			if err := n.host.LoadUnconfirmed(consensus.StoreMachine(tables)); err != nil {
				return nil, 0, err
			}
			u.store = tables
		}
		return u.store.View(), sinceLastEntry(u.store.View()), nil
	}
	if u.store != nil { // use the copy until the replica catches up, so that reads stay monotonic
		if u.behindSince.IsZero() {
			u.behindSince = time.Now()
		}
		if n.store.Index() < u.store.Index() && time.Since(u.behindSince) < maxReplayWait {
			return u.store.View(), sinceLastEntry(u.store.View()), nil
		}
		u.store = nil
	}
	return n.store.View(), sinceContact, nil
}

func sinceLastEntry(v *state.View) time.Duration {
	if v.Index() == 0 {
		return -1
	}
	return max(time.Since(time.UnixMilli(v.Time())), 0)
}
