package state

import (
	"errors"
	"fmt"
	"unique"
)

// entryVersion is the first byte of an encoded entry. A node that reads a higher version halts.
const entryVersion = 1

// maxEntryHeader is the maximum size of an encoded entry, excluding its effects.
const maxEntryHeader = 32

// MaxEntry is the hard limit on the size of an encoded entry in bytes; a larger entry is refused
// before it is proposed. BatchBytes is the target size of a batch.
const (
	MaxEntry   = 512 << 10
	BatchBytes = 64 << 10
)

// ErrRefused is returned for an entry that was decided on a different state than the one it is
// applied to. Nothing was changed.
var ErrRefused = errors.New("entry refused: it was based on a different state")

// Entry is a record in the log: the effects of one batch of decisions.
//
//	byte 0      version
//	byte 1...   msgpack array [base, time, effects], an effect being [table, row] or [table, nil, key]
type Entry struct {
	_struct bool `codec:",toarray"` //lint:ignore U1000 tells the codec to write an array
	// Base is the index of the state that the effects were decided on. Applying the entry advances
	// it to Base+1.
	Base uint64
	// Time is the log time of the decisions, in milliseconds.
	Time int64
	// Effects are in the order in which they were made, with at most one per row.
	Effects []Effect
}

// Effect puts a row or deletes one.
type Effect struct {
	_struct bool `codec:",toarray"` //lint:ignore U1000 tells the codec to write an array
	Table   Table
	// Row is the encoded row that is put; empty when the row with Key is deleted.
	Row []byte
	Key []byte
}

// Size returns an upper bound on the size of the effect in an entry.
func (e Effect) Size() int {
	if e.Table == 0 {
		return 0 // created and then deleted: not in the entry
	}
	return len(e.Row) + len(e.Key) + 12
}

// Encode returns the encoded entry.
func (e *Entry) Encode() ([]byte, error) {
	body, err := encode(e)
	if err != nil {
		return nil, err
	}
	return append([]byte{entryVersion}, body...), nil
}

// DecodeEntry decodes an entry. An error means that this node cannot interpret it and must halt
// without advancing.
func DecodeEntry(data []byte) (*Entry, error) {
	if len(data) == 0 || data[0] != entryVersion {
		return nil, &TooOldError{Reason: "a log entry has a format that this version does not support"}
	}
	e := &Entry{}
	if err := decode(data[1:], e); err != nil {
		return nil, err
	}
	return e, nil
}

func unknownTable(t Table) error {
	return &TooOldError{Reason: fmt.Sprintf("the mesh writes to %v, which this version does not support", t)}
}

// row decodes the row of an effect and sets its contribution to the digest.
func (e Effect) row() (Row, error) {
	s := tableRegistry.byNumber[e.Table]
	if s == nil {
		return nil, unknownTable(e.Table)
	}
	r := s.newRow()
	if err := decode(e.Row, r); err != nil {
		return nil, err
	}
	r.common().hash, r.common().size = rowHash(e.Table, e.Row), int64(len(e.Row))
	if s, ok := r.(interner); ok {
		s.intern(func(field *string) { *field = unique.Make(*field).Value() })
	}
	return r, nil
}
