package state

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc64"
	"io"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// A snapshot is a stream:
//
//	"CFXSNAP1"
//	records:  table (1 byte, never 0) | row hash (8, LE) | length (4, LE) | row (msgpack)
//	footer:   0 | digest (8, LE) | number of records (8, LE) | crc64/ECMA of all bytes before it (8, LE)
const snapshotMagic = "CFXSNAP1"

// ErrDamaged means that a snapshot is corrupt: its bytes differ from those that were written.
var ErrDamaged = errors.New("snapshot is damaged")

// crcTable is read-only after initialization.
var crcTable = crc64.MakeTable(crc64.ECMA)

// Frozen is the state at one index, which can be written out later. Creating one only copies a
// pointer.
type Frozen struct {
	trees  []*tree
	digest uint64
	packed *packIndex
}

// Freeze captures the current state.
func (s *Store) Freeze() *Frozen {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return &Frozen{trees: s.trees, digest: s.digest, packed: s.packed}
}

// View returns a view of the frozen state.
func (f *Frozen) View() *View { return &View{txn: newReadTxn(f.trees), packed: f.packed} }

// WriteTo writes the snapshot.
func (f *Frozen) WriteTo(w io.Writer) (int64, error) {
	sum := crc64.New(crcTable)
	buf := bufio.NewWriterSize(w, 1<<16)
	out := &countingWriter{w: io.MultiWriter(buf, sum)}
	_, err := io.WriteString(out, snapshotMagic)
	records, write := uint64(0), recordWriter(out)
	for _, s := range specs {
		tr := f.trees[s.number.tree("id")]
		if tr == nil || err != nil {
			continue
		}
		tr.Scan(func(e entry) bool {
			err = write(s.number, e.row)
			records++
			return err == nil
		})
	}
	if err != nil {
		return out.n, fmt.Errorf("write snapshot: %w", err)
	}
	footer := make([]byte, 17, 25)
	binary.LittleEndian.PutUint64(footer[1:], f.digest)
	binary.LittleEndian.PutUint64(footer[9:], records)
	if _, err := out.Write(footer); err != nil {
		return out.n, fmt.Errorf("write snapshot: %w", err)
	}
	if _, err := buf.Write(binary.LittleEndian.AppendUint64(nil, sum.Sum64())); err != nil {
		return out.n, fmt.Errorf("write snapshot: %w", err)
	}
	return out.n + 8, buf.Flush()
}

// recordWriter returns a function that writes one row, reusing its buffer and encoder between
// calls.
func recordWriter(w io.Writer) func(Table, Row) error {
	var record bytes.Buffer
	encoder, head := codec.NewEncoder(&record, msgpack), make([]byte, 13)
	return func(t Table, r Row) error {
		record.Reset()
		record.Write(head)
		if err := encoder.Encode(r); err != nil {
			return fmt.Errorf("encode %T: %w", r, err)
		}
		b := record.Bytes()
		b[0] = byte(t)
		binary.LittleEndian.PutUint64(b[1:], r.common().hash)
		binary.LittleEndian.PutUint32(b[9:], uint32(len(b)-len(head)))
		_, err := w.Write(b)
		return err
	}
}

// Restore replaces the whole state with a snapshot. On error the state is unchanged.
func (s *Store) Restore(r io.Reader) error {
	sum := crc64.New(crcTable)
	src := bufio.NewReaderSize(r, 1<<16)
	in := io.TeeReader(src, sum)
	magic := make([]byte, len(snapshotMagic))
	if _, err := io.ReadFull(in, magic); err != nil || string(magic) != snapshotMagic {
		return fmt.Errorf("%w: invalid header", ErrDamaged)
	}
	txn := newTrees()
	digest, err := s.restoreRecords(in, txn)
	if err != nil {
		return err
	}
	want := make([]byte, 8)
	if _, err := io.ReadFull(src, want); err != nil || binary.LittleEndian.Uint64(want) != sum.Sum64() {
		return fmt.Errorf("%w: its checksum does not match its content", ErrDamaged)
	}
	s.replace(txn, digest)
	if s.observer != nil {
		s.observer.Restored(s.View())
	}
	return nil
}

// replace installs a complete new state.
func (s *Store) replace(txn *txn, digest uint64) {
	packed := indexPacks(txn)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trees, s.rowBytes, s.digest, s.packed = txn.trees, txn.rowBytes, digest, packed
	s.updateViewLocked()
	index := s.view.Index()
	s.digests.startAt(index, digest)
	s.watches.reset(index)
	s.runChanges.reset(index)
	close(s.advanced)
	s.advanced = make(chan struct{})
}

func (s *Store) restoreRecords(in io.Reader, txn *txn) (uint64, error) {
	var digest, records uint64
	var head [17]byte
	put, finish := startLoader(txn)
	defer finish()
	for {
		if _, err := io.ReadFull(in, head[:1]); err != nil {
			return 0, fmt.Errorf("%w: it is truncated", ErrDamaged)
		}
		if head[0] == 0 {
			break
		}
		if _, err := io.ReadFull(in, head[1:13]); err != nil {
			return 0, fmt.Errorf("%w: it is truncated", ErrDamaged)
		}
		n := binary.LittleEndian.Uint32(head[9:])
		if n > MaxEntry {
			return 0, fmt.Errorf("%w: a row of %d bytes", ErrDamaged, n)
		}
		effect := Effect{Table: Table(head[0]), Row: make([]byte, n)}
		if _, err := io.ReadFull(in, effect.Row); err != nil {
			return 0, fmt.Errorf("%w: it is truncated", ErrDamaged)
		}
		row, err := effect.row()
		if err == nil {
			err = s.formats.checkSchema(row)
		}
		if err != nil {
			return 0, err
		}
		row.common().hash = binary.LittleEndian.Uint64(head[1:])
		digest ^= row.common().hash
		records++
		put(row)
	}
	if _, err := io.ReadFull(in, head[1:]); err != nil {
		return 0, fmt.Errorf("%w: it is truncated", ErrDamaged)
	}
	if binary.LittleEndian.Uint64(head[1:]) != digest || binary.LittleEndian.Uint64(head[9:]) != records {
		return 0, fmt.Errorf("%w: its rows do not match its digest", ErrDamaged)
	}
	return digest, nil
}

// startLoader inserts rows into the trees while the caller decodes the next ones; inserting and
// decoding each take about half the time of a restore. All rows have been inserted when finish
// returns.
func startLoader(txn *txn) (put func(Row), finish func()) {
	const batchSize = 512
	batches, done := make(chan []Row, 4), make(chan struct{})
	go func() {
		defer close(done)
		for rows := range batches {
			for _, r := range rows {
				txn.rowBytes += rowMemory(r) - rowMemory(txn.put(r))
			}
		}
	}()
	var batch []Row
	put = func(r Row) {
		if batch = append(batch, r); len(batch) == batchSize {
			batches <- batch
			batch = make([]Row, 0, batchSize)
		}
	}
	return put, func() {
		batches <- batch
		close(batches)
		<-done
	}
}

type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}
