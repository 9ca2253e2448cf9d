package consensus

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/hashicorp/raft"
)

// recordingStore records a node's writes, so that the disk can be reconstructed as of any write.
type recordingStore struct {
	logstore.Backend
	mu     sync.Mutex // guards writes
	writes []func(disk *testNode)
}

func (t *recordingStore) record(write func(disk *testNode)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.writes = append(t.writes, write)
}

func (t *recordingStore) Set(key, value []byte) error {
	key, value = slices.Clone(key), slices.Clone(value)
	t.record(func(disk *testNode) { disk.store.Set(key, value) })
	return t.Backend.Set(key, value)
}

func (t *recordingStore) StoreLogs(logs []*raft.Log) error {
	logs = slices.Clone(logs)
	t.record(func(disk *testNode) { disk.store.StoreLogs(logs) })
	return t.Backend.StoreLogs(logs)
}

// The first start of a node may crash after any write, and the next start resumes from there.
func TestFirstStartSurvivesCrashAfterAnyWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0)
		first := c.add("n0")
		recorder := &recordingStore{Backend: first.store}
		first.store = recorder
		first.dir.save = func(l lineage) error {
			recorder.record(func(disk *testNode) { disk.dir.lineage = l })
			return nil
		}
		first.start()
		if err := first.host.Bootstrap(); err != nil {
			t.Fatal(err)
		}
		c.write("one")
		first.kill()
		for end := range recorder.writes {
			n := c.add("n0")
			for _, write := range recorder.writes[:end] {
				write(n)
			}
			n.start()
			if !n.host.HasState() {
				if err := n.host.Bootstrap(); err != nil {
					t.Fatalf("after %d of %d writes: %v", end, len(recorder.writes), err)
				}
			}
			c.write("one")
			n.kill()
		}
	})
}
