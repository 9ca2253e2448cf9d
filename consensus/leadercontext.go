package consensus

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// leaderContext holds the latest known leader and a context that lasts until another leader is
// known.
type leaderContext struct {
	mu       sync.Mutex // guards the fields below
	leaderID string     // "" before the first leader
	ctx      context.Context
	cancel   context.CancelFunc
}

// leaderGrace is how long a leader's responses may still arrive after its leadership ends. A leader
// that transfers leadership may still have responses in flight.
const leaderGrace = 50 * time.Millisecond

// LeaderContext returns a context that is cancelled soon after this node observes a leader other
// than id.
func (h *Host) LeaderContext(id string) context.Context {
	l := &h.leaderContext
	l.mu.Lock()
	defer l.mu.Unlock()
	if current, _, _ := h.Leader(); l.ctx == nil || current != "" && current != l.leaderID {
		if l.ctx != nil {
			time.AfterFunc(leaderGrace, l.cancel)
		}
		l.leaderID = current
		l.ctx, l.cancel = context.WithCancel(context.Background())
	}
	if id == l.leaderID {
		return l.ctx
	}
	cancelled, cancel := context.WithCancel(context.Background())
	cancel()
	return cancelled
}

// watchLeader observes leader changes while the host is running.
func (h *Host) watchLeader() {
	observations := make(chan raft.Observation, 1)
	observer := raft.NewObserver(observations, false, func(o *raft.Observation) bool { _, leader := o.Data.(raft.LeaderObservation); return leader })
	h.raft.RegisterObserver(observer)
	defer h.raft.DeregisterObserver(observer)
	for {
		h.LeaderContext("")
		select {
		case <-observations:
		case <-h.ctx.Done():
			return
		}
	}
}
