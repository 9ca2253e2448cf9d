package simulation

import (
	"context"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/node/leader"
)

// staleFor is how long a thawed process acts on stale state: it reads its sockets before its Raft
// instance detects the change.
const staleFor = 300 * time.Millisecond

// simHost is the coordinator's view of Raft on a node that may be frozen.
type simHost struct {
	*consensus.Host
	node   *simNode
	events chan bool
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu      sync.Mutex // guards failing
	failing map[string]bool
}

// setFailing makes proposals or confirmations fail immediately, as they do during an unsuccessful
// leadership transfer, or while the connections for confirmations are down but Raft's connections
// are up.
func (h *simHost) setFailing(op string, fails bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failing[op] = fails
}

func (h *simHost) isFailing(op string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.failing[op]
}

var _ leader.RaftHost = (*simHost)(nil)

func newSimHost(n *simNode) *simHost {
	h := &simHost{Host: n.host, node: n, events: make(chan bool), failing: map[string]bool{}}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	h.wg.Go(h.forward)
	return h
}

func (h *simHost) stop() { h.cancel(); h.wg.Wait() }

// forward relays leadership events, with a delay if the node was frozen in the meantime.
func (h *simHost) forward() {
	for {
		select {
		case isLeader := <-h.Host.LeadershipEvents():
			if h.frozen() {
				h.blockWhileFrozen()
				select {
				case <-time.After(staleFor):
				case <-h.ctx.Done():
				}
			}
			select {
			case h.events <- isLeader:
			case <-h.ctx.Done():
				return
			}
		case <-h.ctx.Done():
			return
		}
	}
}

func (h *simHost) frozen() bool { return h.node.c.isFrozen(h.node) }

// blockWhileFrozen blocks while the node is frozen.
func (h *simHost) blockWhileFrozen() { h.node.c.simNet.waitThawed(h.ctx.Done(), h.node.name) }

func (h *simHost) LeadershipEvents() <-chan bool { return h.events }

func (h *simHost) Propose(ctx context.Context, entry []byte) error {
	h.blockWhileFrozen()
	defer h.blockWhileFrozen()
	if h.isFailing("propose") {
		return consensus.ErrNotLeader
	}
	return h.Host.Propose(ctx, entry)
}

func (h *simHost) Barrier(ctx context.Context) error {
	h.blockWhileFrozen()
	defer h.blockWhileFrozen()
	if h.isFailing("barrier") {
		return consensus.ErrNoQuorum
	}
	return h.Host.Barrier(ctx)
}

func (h *simHost) ConfirmTerm(ctx context.Context) (consensus.Confirmation, error) {
	h.blockWhileFrozen()
	defer h.blockWhileFrozen()
	if h.isFailing("confirm") {
		return consensus.Confirmation{}, consensus.ErrNoQuorum
	}
	return h.Host.ConfirmTerm(ctx)
}

func (h *simHost) VotersTime(ctx context.Context) (consensus.Clocks, error) {
	h.blockWhileFrozen()
	defer h.blockWhileFrozen()
	return h.Host.VotersTime(ctx)
}
