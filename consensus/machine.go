package consensus

import (
	"io"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Machine is the state machine to which committed entries are applied. Apply, Freeze and Restore
// are called from a single goroutine.
type Machine interface {
	// Apply applies an entry to the state and returns nil on success. state.ErrRefused means that
	// nothing was changed and that every other replica refuses the entry too. Any other error means
	// that this node cannot apply the entry, and the node halts without advancing past it.
	Apply(entry []byte) error
	// Index returns the index of the last applied entry. This is the application's only index, and
	// is unrelated to Raft's.
	Index() uint64
	// DigestAt returns the digest of the state at an index, which is equal on all replicas that had
	// the same state there. Only recent indexes are known.
	DigestAt(index uint64) (digest uint64, known bool)
	// Freeze only captures a pointer. The work is done in WriteTo, which runs concurrently with
	// later calls to Apply.
	Freeze() io.WriterTo
	// Restore replaces the whole state with the output of WriteTo. It verifies its own checksum and
	// changes nothing on error.
	Restore(r io.Reader) error
}

// ErrRefused is returned for an entry that was decided on a different state than the one it is
// applied to.
var ErrRefused = state.ErrRefused

// StoreMachine returns a Machine backed by the replicated tables.
func StoreMachine(s *state.Store) Machine { return storeMachine{s} }

type storeMachine struct{ *state.Store }

var _ Machine = storeMachine{}

func (m storeMachine) Freeze() io.WriterTo { return m.Store.Freeze() }
