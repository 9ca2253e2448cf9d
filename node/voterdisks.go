package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/mesh/members"
	"github.com/coflux-mesh/coflux/node/wire"
)

// voterDisks queries the voters for the usage and speed of their disks.
func (n *Node) voterDisks(ctx context.Context) leader.VoterDisks {
	ctx, cancel := context.WithTimeout(ctx, leader.DiskCheckInterval)
	defer cancel()
	d := leader.VoterDisks{Self: n.load(), Others: map[string]wire.Load{}}
	_, d.Appends = n.host.AppendLatency()
	var mu sync.Mutex // guards d.Others
	var wg sync.WaitGroup
	for _, s := range n.host.Servers() {
		if !s.Voter {
			continue
		}
		d.Voters++
		if s.ID == n.dir.Identity().NodeID {
			continue
		}
		wg.Go(func() {
			if l, err := members.FetchLoad(ctx, n.peers, s.ID); err == nil {
				mu.Lock()
				defer mu.Unlock()
				d.Others[s.ID] = l
			}
		})
	}
	wg.Wait()
	return d
}

// fullDisksTimeout is how long an unreachable voter may delay the error for a missing quorum.
const fullDisksTimeout = 500 * time.Millisecond

// fullDisks returns the sorted names of the voters whose full disks explain a missing quorum.
func (n *Node) fullDisks(ctx context.Context) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, fullDisksTimeout)
	defer cancel()
	self := ""
	for _, s := range n.host.Servers() {
		if s.Voter && s.ID == n.dir.Identity().NodeID {
			self = s.ID
		}
	}
	for _, id := range n.voterDisks(ctx).BlockingQuorum(self) {
		name := id
		if member := n.store.View().Member(id); member != nil {
			name = member.Name
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
