package state

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/go-msgpack/v2/codec"
)

// Row is one row of a table. A row is immutable once it has been put: to change it, put a modified
// copy.
type Row interface {
	// table returns the number of the row's table (tables.go).
	table() Table
	// key returns the primary key. It is unique within the table, and its bytewise order is the
	// table's iteration order.
	key() string
	common() *rowCommon
}

// interner is a row with strings that many rows have in common, which are interned to save memory.
type interner interface {
	intern(internString func(field *string))
}

var _ = []interner{(*Execution)(nil), (*Gate)(nil), (*Hold)(nil), (*Request)(nil), (*Run)(nil), (*Step)(nil)}

// rowCommon holds the fields that every row has. It is embedded in each row type.
type rowCommon struct {
	// hash is this row's contribution to the state digest. It is set when the row is applied,
	// loaded or restored.
	hash uint64
	// size is the length of its encoding. It is set together with hash.
	size int64
	// unknown holds the fields written by a newer version that this version does not recognize, so
	// that reading, snapshotting or rewriting a row loses nothing (rolling upgrades).
	unknown map[string]any
}

func (c *rowCommon) common() *rowCommon { return c }

// CodecMissingField preserves a field that this version does not recognize.
func (c *rowCommon) CodecMissingField(field []byte, value any) bool {
	if c.unknown == nil {
		c.unknown = map[string]any{}
	}
	c.unknown[string(field)] = value
	return true
}

// CodecMissingFields returns the preserved fields when the row is encoded.
func (c *rowCommon) CodecMissingFields() map[string]any { return c.unknown }

// newMsgpackHandle returns the codec for all rows, entries and snapshots: msgpack, with sorted map
// keys. Times are plain int64 milliseconds everywhere, so the msgpack time extension
// (TimeNotBuiltin) never matters.
func newMsgpackHandle() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{WriteExt: true}
	h.Canonical = true
	h.TimeNotBuiltin = true
	h.RawToString = false
	h.Raw = true // for encodeSorted
	return h
}

var msgpack = newMsgpackHandle()

var rowCodec = NewCodec(msgpack)

func encode(v any) ([]byte, error) {
	out, err := rowCodec.Encode(v)
	if err != nil {
		return nil, fmt.Errorf("encode %T: %w", v, err)
	}
	return out, nil
}

// encodeSorted encodes a row with all its fields in the order of their names, so that equal rows
// have equal bytes. The codec alone writes unknown fields last, in random order.
func encodeSorted(r Row) ([]byte, error) {
	body, err := encode(r)
	if err != nil || len(r.common().unknown) == 0 {
		return body, err
	}
	var fields map[string]*codec.Raw
	if err := decode(body, &fields); err != nil {
		return nil, err
	}
	return encode(fields)
}

// Equal reports whether two rows have the same stored fields.
func Equal(a, b Row) bool {
	first, err := encodeSorted(a)
	second, secondErr := encodeSorted(b)
	return err == nil && secondErr == nil && bytes.Equal(first, second)
}

func decode(data []byte, v any) error {
	if err := rowCodec.Decode(data, v); err != nil {
		return fmt.Errorf("decode %T: %w", v, err)
	}
	return nil
}

// rowHash returns a row's contribution to the digest. The XOR of all row hashes is the digest of
// the state.
func rowHash(t Table, encoded []byte) uint64 {
	d := xxhash.New()
	_, _ = d.Write([]byte{byte(t)})
	_, _ = d.Write(encoded)
	return d.Sum64()
}

// be8 and be4 encode numbers so that bytewise order is numeric order (non-negative numbers only).
func be8(n int64) string {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], uint64(n))
	return string(b[:])
}

func be4(n int) string {
	var b [4]byte
	binary.BigEndian.PutUint32(b[:], uint32(n))
	return string(b[:])
}

// join builds a compound key from strings. NUL cannot occur in IDs and names, so different lists
// never produce the same key.
func join(parts ...string) string {
	n := 0
	for _, p := range parts {
		n += len(p) + 1
	}
	b := make([]byte, 0, n)
	for _, p := range parts {
		b = append(append(b, p...), 0)
	}
	return string(b)
}
