package members

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/node/wire"
)

// Disks reports on the disks of the voters.
type Disks struct {
	Table *Table
	Peers *peers.Client
	Load  func() wire.Load // returns this node's load
}

// Query queries the voters for the usage and speed of their disks.
func (q *Disks) Query(ctx context.Context) leader.VoterDisks {
	ctx, cancel := context.WithTimeout(ctx, leader.DiskCheckInterval)
	defer cancel()
	d := leader.VoterDisks{Self: q.Load(), Others: map[string]wire.Load{}}
	_, d.Appends = q.Table.Host.AppendLatency()
	var mu sync.Mutex // guards d.Others
	var wg sync.WaitGroup
	for _, s := range q.Table.Host.Servers() {
		if !s.Voter {
			continue
		}
		d.Voters++
		if s.ID == q.Table.Self {
			continue
		}
		wg.Go(func() {
			if l, err := FetchLoad(ctx, q.Peers, s.ID); err == nil {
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

// Full returns the sorted names of the voters whose full disks explain a missing quorum.
func (q *Disks) Full(ctx context.Context) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, fullDisksTimeout)
	defer cancel()
	self := ""
	for _, s := range q.Table.Host.Servers() {
		if s.Voter && s.ID == q.Table.Self {
			self = s.ID
		}
	}
	for _, id := range q.Query(ctx).BlockingQuorum(self) {
		name := id
		if member := q.Table.Store.View().Member(id); member != nil {
			name = member.Name
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
