package consensus

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/hashicorp/raft"
)

// slowVotes delays the writes of terms and votes.
type slowVotes struct {
	logstore.Backend
	delay atomic.Int64
}

func (s *slowVotes) Set(key, value []byte) error {
	time.Sleep(time.Duration(s.delay.Load()))
	return s.Backend.Set(key, value)
}

func TestElectionOnSlowDisks(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for _, delays := range [][]time.Duration{{200 * ms, 200 * ms}, {0, 400 * ms}, {400 * ms, 0}, {800 * ms, 800 * ms}} {
		t.Run(fmt.Sprint(delays), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, withStore(func() logstore.Backend { return &slowVotes{Backend: raft.NewInmemStore()} }))
				c.write("before")
				c.awaitApplied("before")
				old := c.leader()
				others := slices.DeleteFunc(slices.Clone(c.nodes), func(n *testNode) bool { return n == old })
				for i, n := range others {
					n.store.(*slowVotes).delay.Store(int64(delays[i]))
				}
				old.kill()
				began := time.Now()
				eventually(t, "a leader, and the usual timeouts", 5*time.Minute, func() bool {
					return !slices.ContainsFunc(others, func(n *testNode) bool {
						_, leader := n.host.raft.LeaderWithID()
						return leader == "" || string(leader) == old.name || n.host.raft.ReloadableConfig().ElectionTimeout > leaderTick
					})
				})
				t.Log("elected after", time.Since(began))
				c.write("after")
			})
		})
	}
}
