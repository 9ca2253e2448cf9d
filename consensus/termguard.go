package consensus

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// maxTermJump is how far the term of an RPC may be ahead of the last known term. Terms increase by
// one with each election.
const maxTermJump = 1 << 32

// termGuard wraps Raft's transport and rejects RPCs with an implausibly high term. Raft would store
// such a term, and the maximum term would wrap around to 0 at the next election.
type termGuard struct {
	*raft.NetworkTransport
	term       atomic.Uint64 // the last known term
	leaderTerm atomic.Uint64 // the latest term in which another leader sent entries or a heartbeat
	rpcs       chan raft.RPC
}

var _ raft.WithPreVote = (*termGuard)(nil)

// newTermGuard returns a termGuard that filters incoming RPCs until ctx is done.
func newTermGuard(ctx context.Context, base *raft.NetworkTransport, term uint64) *termGuard {
	g := &termGuard{NetworkTransport: base, rpcs: make(chan raft.RPC)}
	g.term.Store(term)
	go func() {
		for {
			select {
			case rpc := <-base.Consumer():
				if !g.refuseIfImplausible(rpc) {
					select {
					case g.rpcs <- rpc:
					case <-ctx.Done():
					}
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	return g
}

func (g *termGuard) Consumer() <-chan raft.RPC { return g.rpcs }

func (g *termGuard) SetHeartbeatHandler(handle func(raft.RPC)) {
	if handle == nil {
		g.NetworkTransport.SetHeartbeatHandler(nil)
		return
	}
	g.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if !g.refuseIfImplausible(rpc) {
			handle(rpc)
		}
	})
}

func (g *termGuard) refuseIfImplausible(rpc raft.RPC) bool {
	var term uint64
	switch c := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		term = c.Term
	case *raft.RequestVoteRequest:
		term = c.Term
	case *raft.RequestPreVoteRequest:
		term = c.Term
	case *raft.InstallSnapshotRequest:
		term = c.Term
	}
	last := g.term.Load()
	if term > last && term-last > maxTermJump {
		rpc.Respond(nil, errors.New("the term of this RPC is implausibly far ahead"))
		return true
	}
	g.term.CompareAndSwap(last, max(last, term))
	if _, fromLeader := rpc.Command.(*raft.AppendEntriesRequest); fromLeader {
		for previous := g.leaderTerm.Load(); previous < term && !g.leaderTerm.CompareAndSwap(previous, term); previous = g.leaderTerm.Load() {
		}
	}
	return false
}
