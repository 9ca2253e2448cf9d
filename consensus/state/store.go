package state

import (
	"context"
	"fmt"
	"sync"
)

// Store is one node's replica of the state. Apply and Restore are called only by the Raft host, one
// at a time. All other methods may be called from any goroutine.
type Store struct {
	formats  *Formats
	mu       sync.RWMutex // guards the next seven fields, which are replaced, never modified in place
	trees    []*tree
	rowBytes int64 // as in txn
	// digest is the XOR of the hashes of all rows. It is equal on all replicas at the same index.
	digest  uint64
	digests digests
	// advanced is closed and replaced whenever the index changes.
	advanced   chan struct{}
	packed     *packIndex
	view       *View // of the fields above
	watches    *watches
	runChanges runChanges

	// Used only by Apply and Restore, without the lock.
	observer         Observer          // nil for none
	executionChanges []ExecutionChange // changes in the entry being applied, for observer
}

// New returns an empty store at index 0.
func New() *Store { return NewWithFormats(Supported) }

// NewWithFormats returns an empty store for a program that supports the given formats.
func NewWithFormats(formats *Formats) *Store {
	s := &Store{formats: formats, trees: newTrees().trees, advanced: make(chan struct{})}
	s.packed = newPackIndex()
	s.watches = newWatches()
	s.updateViewLocked()
	return s
}

// newTrees returns the trees of the state at index 0.
func newTrees() *txn {
	t := newWriteTxn(make([]*tree, tableRegistry.trees))
	t.put(&Meta{})
	return t
}

// View returns a view of the current committed state.
func (s *Store) View() *View {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.view
}

func (s *Store) updateViewLocked() {
	reader := &txn{trees: s.trees, rowBytes: s.rowBytes}
	s.view = &View{txn: reader, packed: s.packed, watches: s.watches, runChanges: &s.runChanges}
}

// Formats returns the formats that this program supports beyond the baseline.
func (s *Store) Formats() *Formats { return s.formats }

// Index returns the index of the last applied effects entry.
func (s *Store) Index() uint64 { return s.View().Index() }

// Digest returns the current index and the digest of the state at that index.
func (s *Store) Digest() (index, digest uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.view.Index(), s.digest
}

// Apply applies an entry deterministically, as a function of only the entry and the state.
// ErrRefused means that nothing was changed. Any other error means that this node cannot apply the
// entry and must halt.
func (s *Store) Apply(data []byte) error {
	e, err := DecodeEntry(data)
	if err != nil {
		return err
	}
	s.executionChanges = nil
	if err := s.apply(e); err != nil {
		return err
	}
	if s.packed.isMostlyStale() {
		packed := indexPacks(s.View().txn) // older views keep the old index
		s.mu.Lock()
		s.packed = packed
		s.updateViewLocked()
		s.mu.Unlock()
	}
	if len(s.executionChanges) > 0 {
		s.observer.Applied(s.View(), s.executionChanges)
	}
	return nil
}

func (s *Store) apply(e *Entry) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var touched []topic
	txn := newWriteTxn(s.trees)
	txn.touched, txn.rowBytes = &touched, s.rowBytes
	meta := (&View{txn: txn}).Meta()
	if meta.Index != e.Base {
		return ErrRefused
	}
	digest := s.digest
	for _, effect := range e.Effects {
		d, err := s.applyEffect(txn, effect, e.Base+1)
		if err != nil {
			return err
		}
		digest ^= d
	}
	next := *meta
	next.Index, next.Time = e.Base+1, e.Time
	txn.put(&next)
	s.trees, s.rowBytes, s.digest = txn.trees, txn.rowBytes, digest
	s.updateViewLocked()
	s.digests.add(next.Index, digest)
	s.watches.touch(next.Index, touched)
	close(s.advanced)
	s.advanced = make(chan struct{})
	return nil
}

// applyEffect puts or deletes one row and returns the change to the digest.
func (s *Store) applyEffect(txn *txn, effect Effect, index uint64) (uint64, error) {
	if tableRegistry.byNumber[effect.Table] == nil {
		return 0, unknownTable(effect.Table)
	}
	if len(effect.Row) == 0 {
		old := txn.get(effect.Table.tree("id"), string(effect.Key))
		if old == nil {
			return 0, fmt.Errorf("delete from %v: row not found", effect.Table)
		}
		if effect.Table == TablePacks {
			s.packed.drop(string(effect.Key))
		}
		txn.remove(old)
		txn.rowBytes -= rowMemory(old)
		s.packed.count(old, nil)
		s.recordChange(old, nil)
		s.runChanges.record(txn, old, index)
		return old.common().hash, nil
	}
	row, err := effect.row()
	if err == nil {
		err = s.formats.checkSchema(row)
	}
	if err != nil {
		return 0, err
	}
	if p, ok := row.(*Pack); ok {
		s.packed.add(p)
	}
	change := row.common().hash
	old := txn.put(row)
	if old != nil {
		change ^= old.common().hash
	}
	txn.rowBytes += rowMemory(row) - rowMemory(old)
	s.packed.count(old, row)
	s.recordChange(old, row)
	s.runChanges.record(txn, row, index)
	if effect.Table == TableRuns { // rewinding log time changes its creation time
		s.runChanges.record(txn, old, index)
	}
	return change, nil
}

// WaitIndex blocks until the store has reached index, or returns ctx's error.
func (s *Store) WaitIndex(ctx context.Context, index uint64) error {
	for {
		s.mu.RLock()
		current := s.view.Index()
		ch := s.advanced
		s.mu.RUnlock()
		if current >= index {
			return nil
		}
		select {
		case <-ch:
		case <-ctx.Done():
			return fmt.Errorf("wait for index %d, at %d: %w", index, current, ctx.Err())
		}
	}
}

// Advanced returns a channel that is closed when the index next changes.
func (s *Store) Advanced() <-chan struct{} {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.advanced
}
