package peers

import (
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
)

// StaleReader serves reads from a node's own state, without asking the leader.
//
// A node that has had no contact with a leader since it started cannot determine which entries of
// its log are committed, so Raft applies none. The entries are applied to a separate copy of the
// state instead, because the next leader may overwrite the last entries, and a replica that had
// applied them could not continue.
type StaleReader struct {
	Host  *consensus.Host
	Store *state.Store // the replica

	mu          sync.Mutex   // guards the fields below
	unconfirmed *state.Store // nil until the first read
	behindSince time.Time    // when the replica, still replaying, was first seen with a leader
}

// maxReplayWait is how long the replica may replay before reads use it regardless.
const maxReplayWait = 5 * time.Second

// View returns this node's current state and how long ago it was up to date, or a negative
// duration if it never was.
func (u *StaleReader) View() (*state.View, time.Duration, error) {
	sinceContact := u.Host.SinceContact()
	u.mu.Lock()
	defer u.mu.Unlock()
	if sinceContact < 0 && u.Host.HasState() {
		if u.unconfirmed == nil {
			tables := state.New()
			if err := u.Host.LoadUnconfirmed(consensus.StoreMachine(tables)); err != nil {
				return nil, 0, err
			}
			u.unconfirmed = tables
		}
		return u.unconfirmed.View(), sinceLastEntry(u.unconfirmed.View()), nil
	}
	if u.unconfirmed != nil { // use the copy until the replica catches up, so that reads stay monotonic
		if u.behindSince.IsZero() {
			u.behindSince = time.Now()
		}
		if u.Store.Index() < u.unconfirmed.Index() && time.Since(u.behindSince) < maxReplayWait {
			return u.unconfirmed.View(), sinceLastEntry(u.unconfirmed.View()), nil
		}
		u.unconfirmed = nil
	}
	return u.Store.View(), sinceContact, nil
}

func sinceLastEntry(v *state.View) time.Duration {
	if v.Index() == 0 {
		return -1
	}
	return max(time.Since(time.UnixMilli(v.Time())), 0)
}
