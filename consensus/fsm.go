package consensus

import (
	"errors"
	"io"
	"runtime"
	"sync/atomic"

	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/hashicorp/raft"
)

// applyResult is the only response that means success. Raft responds to a proposal with nil if the
// goroutine that applies entries exits in the middle of one.
type applyResult struct{ err error }

// fsm passes committed entries to the Machine. It makes no decisions.
type fsm struct {
	machine   Machine
	halt      func(error)
	committed func(index uint64) // set before Raft runs

	bytesSinceSnapshot atomic.Int64 // bytes of entries since the last snapshot, which a restart would replay
	snapshotSize       atomic.Int64 // size of the latest snapshot
}

var (
	_ raft.FSM                = (*fsm)(nil)
	_ raft.ConfigurationStore = (*fsm)(nil)
)

// Apply applies an entry. If the machine cannot apply it, Apply terminates the calling goroutine,
// so that no later entry is applied and the entry's index is not counted as applied (a panic would
// count it, and a skipped entry is a silent divergence).
func (f *fsm) Apply(l *raft.Log) any {
	f.committed(l.Index)
	f.bytesSinceSnapshot.Add(int64(len(l.Data)))
	err := f.machine.Apply(l.Data)
	if err == nil || errors.Is(err, ErrRefused) {
		return applyResult{err: err}
	}
	if !f.haltIfTooOld(err) {
		f.halt(&logstore.HaltError{Reason: "it cannot apply a committed entry", Err: err})
	}
	runtime.Goexit()
	return nil
}

// StoreConfiguration lets the applied index advance past configuration entries. Without it, Raft
// takes no snapshot of an idle cluster after a membership change.
func (f *fsm) StoreConfiguration(index uint64, _ raft.Configuration) { f.committed(index) }

func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	return &fsmSnapshot{f.machine.Freeze(), f, f.bytesSinceSnapshot.Swap(0)}, nil
}

func (f *fsm) Restore(rc io.ReadCloser) error {
	defer rc.Close()
	in := &countingReader{r: rc}
	err := f.machine.Restore(in)
	f.bytesSinceSnapshot.Store(0)
	f.snapshotSize.Store(in.n)
	f.haltIfTooOld(err) // Raft would try older snapshots, or request the same one forever
	return err
}

// haltIfTooOld halts the node and returns true if err means that this version cannot read what
// other nodes have written.
func (f *fsm) haltIfTooOld(err error) bool {
	var tooOldErr *state.TooOldError
	if !errors.As(err, &tooOldErr) {
		return false
	}
	f.halt(tooOldErr)
	return true
}

type countingReader struct {
	r io.Reader
	n int64
}

func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.r.Read(b)
	c.n += int64(n)
	return n, err
}

type fsmSnapshot struct {
	frozen       io.WriterTo
	owner        *fsm
	coveredBytes int64 // bytes of entries that the snapshot covers, which a restart need not replay; 0 once written
}

func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	n, err := s.frozen.WriteTo(sink)
	if err != nil {
		err = errors.Join(err, sink.Cancel())
	} else {
		err = sink.Close()
	}
	if err != nil {
		return err
	}
	s.coveredBytes = 0
	s.owner.snapshotSize.Store(n)
	return nil
}

// Release is called even for a snapshot that Raft never began to write.
func (s *fsmSnapshot) Release() { s.owner.bytesSinceSnapshot.Add(s.coveredBytes) }
