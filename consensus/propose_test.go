package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
)

// An entry that was decided before leadership was lost and regained must have no effect.
func TestEntryFromBeforeAFlapIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.write("a")
		first := c.leader()
		stale := encodeEntry(first.machine.Index(), "decided before the flap")
		if !<-first.host.LeadershipEvents() {
			t.Fatal("the leader's first leadership event is not true")
		}

		if err := first.host.TransferLeadership(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.write("b")
		if err := c.leader().host.TransferLeadershipTo(t.Context(), first.name); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the first leader regains leadership", time.Minute, func() bool { return c.leader() == first })
		if err := first.host.Propose(t.Context(), stale); !errors.Is(err, ErrRefused) {
			t.Fatalf("the stale entry: %v, want ErrRefused", err)
		}
		if lost, won := <-first.host.LeadershipEvents(), <-first.host.LeadershipEvents(); lost || !won {
			t.Fatalf("leadership events for the flap: %v, %v", lost, won)
		}
		c.write("c")
		c.awaitApplied("a", "b", "c")
	})
}

// The outcome of a partitioned leader's proposal is reported as unknown, never as a success.
func TestProposalWithoutQuorumIsUnknown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.write("a")
		old := c.leader()
		for _, n := range c.nodes {
			if n != old {
				c.net.CutBoth(old.name, n.name, true)
			}
		}
		if err := old.host.Propose(t.Context(), encodeEntry(1, "lost")); !errors.Is(err, ErrUnknown) {
			t.Fatalf("a proposal without a quorum: %v", err)
		}
		if err := old.host.Propose(t.Context(), encodeEntry(1, "late")); !errors.Is(err, ErrNotLeader) {
			t.Fatalf("a proposal by a former leader: %v", err)
		}
		eventually(t, "a new leader", time.Minute, func() bool {
			for _, n := range c.nodes {
				if _, err := n.host.ConfirmTerm(t.Context()); n != old && err == nil {
					return true
				}
			}
			return false
		})
		for _, n := range c.nodes {
			c.net.CutBoth(old.name, n.name, false)
		}
		c.write("b")
		c.awaitApplied("a", "b")
	})
}

// A node that cannot apply an entry halts at that entry and applies no later one.
func TestUnknownEntryHaltsEveryNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.write("a")
		if err := c.leader().host.Propose(t.Context(), encodeEntry(1, "unknown")); !errors.Is(err, ErrUnknown) {
			t.Fatalf("Propose returned %v", err)
		}
		for _, n := range c.nodes {
			eventually(t, n.name+" halts", 5*time.Second, func() bool { return len(n.fatals()) > 0 })
			var halt *logstore.HaltError
			if f := n.fatals(); len(f) != 1 || !errors.As(f[0], &halt) {
				t.Fatalf("node %s: %v", n.name, f)
			}
			if diff := cmp.Diff([]string{"a"}, n.machine.snapshot()); diff != "" {
				t.Fatalf("node %s: %s", n.name, diff)
			}
		}
	})
}

// faultyStore fails writes on demand.
type faultyStore struct {
	*raft.InmemStore
	err atomic.Value // of error
}

func (s *faultyStore) fault() error {
	if err, ok := s.err.Load().(error); ok && err != syscall.Errno(0) {
		return fmt.Errorf("write: %w", err)
	}
	return nil
}

func (s *faultyStore) StoreLogs(logs []*raft.Log) error {
	if err := s.fault(); err != nil {
		return err
	}
	return s.InmemStore.StoreLogs(logs)
}

func (s *faultyStore) Set(k, v []byte) error {
	if err := s.fault(); err != nil {
		return err
	}
	return s.InmemStore.Set(k, v)
}

func newFaultyStore() logstore.Backend { return &faultyStore{InmemStore: raft.NewInmemStore()} }

// A node with a full disk refuses the write and yields leadership to another node. Once it has
// space again, it catches up automatically.
func TestFullDiskStepsDownAndRecovers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, withStore(newFaultyStore))
		c.write("a")
		fullDiskNode := c.leader()
		fullDiskNode.store.(*faultyStore).err.Store(syscall.ENOSPC)
		if err := fullDiskNode.host.Propose(t.Context(), encodeEntry(1, "refused")); !errors.Is(err, ErrUnknown) {
			t.Fatalf("a proposal on a full disk: %v", err)
		}
		c.write("b")
		if c.leader() == fullDiskNode {
			t.Fatal("the node with the full disk is still the leader")
		}
		fullDiskNode.store.(*faultyStore).err.Store(syscall.Errno(0))
		eventually(t, "the node caught up", time.Minute, func() bool { return fullDiskNode.machine.Index() == 2 })
		if f := fullDiskNode.fatals(); len(f) > 0 {
			t.Fatal(f)
		}
	})
}

// After a failed write the contents of the disk are unknown, so the node stops itself.
func TestFailedWriteStopsTheNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, withStore(newFaultyStore))
		c.write("a")
		faultyNode := c.leader()
		faultyNode.store.(*faultyStore).err.Store(syscall.EIO)
		if err := faultyNode.host.Propose(t.Context(), encodeEntry(1, "b")); !errors.Is(err, ErrUnknown) {
			t.Fatalf("a proposal on a failing disk: %v", err)
		}
		eventually(t, "the fatal error", time.Second, func() bool { return len(faultyNode.fatals()) == 1 })
		if f := faultyNode.fatals(); !errors.Is(f[0], syscall.EIO) {
			t.Fatal(f)
		}
		faultyNode.kill()
		c.write("c")
	})
}

// Stopping a host unblocks its callers.
func TestStopUnblocksWaiters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.nodes[0]
		done := make(chan error, 1)
		go func() {
			var err error
			for i := uint64(0); err == nil; i++ {
				err = n.host.Propose(context.Background(), encodeEntry(i, "x"))
				time.Sleep(time.Millisecond)
			}
			done <- err
		}()
		eventually(t, "some proposals", time.Second, func() bool { return n.machine.Index() > 10 })
		n.kill()
		if err := <-done; !errors.Is(err, ErrStopped) && !errors.Is(err, ErrUnknown) {
			t.Fatal(err)
		}
		n.host.Stop()
	})
}
