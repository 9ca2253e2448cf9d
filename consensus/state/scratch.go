package state

import (
	"errors"
	"fmt"
	"iter"
)

// Scratch is a private clone of a committed state on which a batch of decisions is tried. It is
// used by one goroutine, and never modifies the state that it was cloned from.
type Scratch struct {
	view    View
	txn     *txn
	formats *Formats
	base    uint64
	effects []Effect
	// effectIndex holds the index of each row's effect in effects, so that a row that is put twice
	// appears in the entry once.
	effectIndex map[rowID]int
	// created holds the rows that are not in the base state. Deleting one leaves no effect at all.
	created map[rowID]bool
	bytes   int
}

// ErrBatchFull rolls back a decision that would fit in an entry of its own, but not in the current
// one.
var ErrBatchFull = errors.New("the batch is full")

type rowID struct {
	table Table
	key   string
}

// Scratch clones the committed state.
func (s *Store) Scratch() *Scratch {
	s.mu.RLock()
	defer s.mu.RUnlock()
	scratch := &Scratch{
		txn: newWriteTxn(s.trees), formats: s.formats, effectIndex: map[rowID]int{}, created: map[rowID]bool{},
	}
	scratch.view = View{txn: scratch.txn, packed: s.packed}
	scratch.base, scratch.txn.rowBytes = scratch.View().Index(), s.rowBytes
	return scratch
}

// View returns a view of the committed state plus the decisions accepted so far. It also reflects
// later decisions, except in a walk that has already begun.
func (s *Scratch) View() *View { return &s.view }

// Bytes returns the approximate size of the entry so far.
func (s *Scratch) Bytes() int { return s.bytes }

// Position returns a number that increases with each entry, and with each decision that adds a row
// to an entry.
func (s *Scratch) Position() int64 { return int64(s.base)<<20 + int64(len(s.effects)) }

// Empty reports whether nothing has changed.
func (s *Scratch) Empty() bool { return len(s.effects) == 0 }

// ResetEntry empties the entry and keeps the changes, so that a scratch that is never committed can
// take any number of decisions.
func (s *Scratch) ResetEntry() {
	s.effects, s.bytes = nil, 0
	clear(s.effectIndex)
	clear(s.created)
}

// Entry returns the accepted decisions as one entry with the given log time.
func (s *Scratch) Entry(now int64) *Entry {
	e := &Entry{Base: s.base, Time: now}
	for _, effect := range s.effects {
		if effect.Table != 0 {
			e.Effects = append(e.Effects, effect)
		}
	}
	return e
}

// Try runs one decision. Its changes are kept if it returns nil, and rolled back if it returns an
// error or panics. A panic is returned as a *PanicError.
func (s *Scratch) Try(decide func(*Tx) error) error {
	s.txn.begin()
	err := Recover(func() error { return s.try(decide) })
	if err != nil {
		s.txn.undo()
	}
	return err
}

func (s *Scratch) try(decide func(*Tx) error) error {
	tx := &Tx{View: s.view}
	if err := decide(tx); err != nil {
		return err
	}
	if err := s.checkFormats(); err != nil {
		return err
	}
	effects, err := encodeChanges(s.txn.tracked.list, tx.loaded)
	if err != nil {
		return err
	}
	size := 0
	for _, e := range effects {
		size += e.Size()
	}
	if size > MaxEntry-maxEntryHeader {
		tooLarge := &TooLargeError{Bytes: size, ByTable: map[Table]int{}}
		for _, e := range effects {
			tooLarge.ByTable[e.Table] += e.Size()
		}
		return tooLarge
	}
	if s.bytes+size > MaxEntry-maxEntryHeader {
		return ErrBatchFull
	}
	s.add(effects)
	return nil
}

// checkFormats refuses rows that the committed schema number does not allow yet.
func (s *Scratch) checkFormats() error {
	committed := s.View().Schema()
	for _, c := range s.txn.tracked.list {
		if c.after == nil {
			continue
		}
		if format := s.formats.UsedBy(c.after); format.Schema > committed {
			return &SchemaNotCommittedError{format}
		}
	}
	return nil
}

// Formats returns the formats that this program supports beyond the baseline.
func (s *Scratch) Formats() *Formats { return s.formats }

func (s *Scratch) add(effects []idEffect) {
	for _, e := range effects {
		i, seen := s.effectIndex[e.id]
		if !seen {
			i = len(s.effects)
			s.effectIndex[e.id], s.created[e.id] = i, e.created
			s.effects = append(s.effects, Effect{})
		}
		if len(e.Row) == 0 && s.created[e.id] {
			e.Effect = Effect{} // created and deleted within the batch
		}
		s.bytes += e.Size() - s.effects[i].Size()
		s.effects[i] = e.Effect
	}
}

type idEffect struct {
	Effect
	id      rowID
	created bool
}

func encodeChanges(changes []change, loaded map[Row][]byte) ([]idEffect, error) {
	out := make([]idEffect, 0, len(changes))
	for _, c := range changes {
		if c.before == nil && c.after == nil {
			continue // changed again later, or created and deleted
		}
		if c.after == nil {
			old := c.before
			out = append(out, idEffect{Effect{Table: old.table(), Key: []byte(old.key())}, rowID{old.table(), old.key()}, false})
			continue
		}
		row := c.after
		body, isLoaded := loaded[row]
		if !isLoaded {
			var err error
			if body, err = encode(row); err != nil {
				return nil, err
			}
		}
		out = append(out, idEffect{Effect{Table: row.table(), Row: body}, rowID{row.table(), row.key()}, c.before == nil})
	}
	return out, nil
}

// TooLargeError is the error for a decision whose effects would not fit in an entry.
type TooLargeError struct {
	Bytes   int
	ByTable map[Table]int // the share of Bytes in each table
}

func (t *TooLargeError) Error() string {
	return fmt.Sprintf("the change is %d bytes, but the limit per change is %d", t.Bytes, MaxEntry)
}

// Tx is the transaction of one decision. Reads see its own writes.
type Tx struct {
	View
	// loaded holds the bytes of the rows that Load has put.
	loaded map[Row][]byte
}

// Created walks the rows that the decision has created so far.
func (t *Tx) Created() iter.Seq[Row] {
	return func(yield func(Row) bool) {
		for _, c := range t.txn.tracked.list {
			if c.before == nil && c.after != nil && !yield(c.after) {
				return
			}
		}
	}
}

// Put writes a row. The row must not be changed afterwards.
func (t *Tx) Put(r Row) {
	if p, ok := r.(*Pack); ok {
		t.packed.add(p)
	}
	t.txn.put(r)
}

// Delete removes a row, which must exist.
func (t *Tx) Delete(r Row) {
	if !t.txn.remove(r) {
		panic(fmt.Sprintf("delete %v: row not found", r.table()))
	}
}
