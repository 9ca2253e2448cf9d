package archive

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/klauspost/compress/zstd"
)

// An archive file holds the rows of finished runs, and a directory from which runs can be listed
// without reading the rows:
//
//	"CFXPACK1"
//	blocks      zstd frames; a block holds several sections, each with the rows of one run:
//	            table (uvarint) | length (uvarint) | row, as in a log entry
//	directory   a zstd frame of JSON, an array of Summary in run creation order
//	footer      offset of the directory (8, LE) | its length (8, LE) | "CFXPACK1"
//
// Rows are stored as in log entries, so a restored run is byte-for-byte identical to the archived
// one, including fields that only newer versions understand. Runs are similar, so a block with
// several of them compresses well, and reading one run takes one block. The directory comes last,
// so that a file can be written in a single pass.
const magic = "CFXPACK1"

const (
	footerSize = 16 + len(magic)
	// blockSize is the approximate size of a block before compression. A larger run gets a block of
	// its own.
	blockSize = 256 << 10
	// maxMemory limits the decompressed size of a block or of the directory.
	maxMemory = 1 << 30
)

var errCorrupt = errors.New("the archive file is corrupt")

// Summary is a run's entry in the directory: its description for lists, and the location of its
// rows.
type Summary struct {
	Run       string `json:"run"`
	Module    string `json:"module"`
	Target    string `json:"target"`
	CreatedAt int64  `json:"createdAt"` // log time, milliseconds
	// CompletedAt and Outcome describe the final result of the root, after all attempts and links.
	// Outcome is the name of a result type.
	CompletedAt int64  `json:"completedAt"`
	Outcome     string `json:"outcome"`
	Steps       int    `json:"steps"`
	RunPreview         // absent in files of older versions
	Job
	Costs []Cost `json:"costs,omitempty"`  // also absent in files of older versions
	Owner string `json:"person,omitempty"` // see RunOwner
	// Digest is the checksum of the run's rows.
	Digest uint64 `json:"digest"`
	// Block and BlockSize locate the run's block in the file. Offset and Size locate the run in the
	// decompressed block.
	Block     int64 `json:"block"`
	BlockSize int64 `json:"blockSize"`
	Offset    int   `json:"at"`
	Size      int   `json:"size"`
}

// fileWriter writes an archive file.
type fileWriter struct {
	w       io.Writer
	n       int64
	enc     *zstd.Encoder
	block   []byte
	runs    []Summary
	written int // number of runs whose blocks have been written
	err     error
}

// newFileWriter starts an archive file. The file is complete once Close has returned.
func newFileWriter(w io.Writer) *fileWriter {
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	p := &fileWriter{w: w, enc: enc, err: err}
	p.write([]byte(magic))
	return p
}

func (p *fileWriter) write(data []byte) {
	if p.err == nil {
		var n int
		n, p.err = p.w.Write(data)
		p.n += int64(n)
	}
}

// Add writes a run. It fills in Digest and the subsequent fields of s.
func (p *fileWriter) Add(s Summary, rows []state.Effect) {
	s.Offset, s.Digest = len(p.block), checksum(rows)
	for _, e := range rows {
		p.block = binary.AppendUvarint(p.block, uint64(e.Table))
		p.block = binary.AppendUvarint(p.block, uint64(len(e.Row)))
		p.block = append(p.block, e.Row...)
	}
	s.Size = len(p.block) - s.Offset
	p.runs = append(p.runs, s)
	if len(p.block) >= blockSize {
		p.endBlock()
	}
}

// endBlock writes the runs that were added since the last block.
func (p *fileWriter) endBlock() {
	if len(p.block) == 0 || p.err != nil {
		return
	}
	offset := p.n
	p.write(p.enc.EncodeAll(p.block, nil))
	for i := p.written; i < len(p.runs); i++ {
		p.runs[i].Block, p.runs[i].BlockSize = offset, p.n-offset
	}
	p.written, p.block = len(p.runs), p.block[:0]
}

// Close writes the last block, the directory and the footer.
func (p *fileWriter) Close() error {
	p.endBlock()
	slices.SortStableFunc(p.runs, func(a, b Summary) int {
		return cmpCreated(a.CreatedAt, a.Run, b.CreatedAt, b.Run)
	})
	directory, err := json.Marshal(p.runs)
	if p.err = errors.Join(p.err, err); p.err != nil {
		return fmt.Errorf("write the archive file: %w", p.err)
	}
	offset := p.n
	p.write(p.enc.EncodeAll(directory, nil))
	footer := binary.LittleEndian.AppendUint64(nil, uint64(offset))
	footer = binary.LittleEndian.AppendUint64(footer, uint64(p.n-offset))
	p.write(append(footer, magic...))
	if p.err != nil {
		return fmt.Errorf("write the archive file: %w", p.err)
	}
	return nil
}

func cmpCreated(at int64, id string, otherAt int64, otherID string) int {
	switch {
	case at < otherAt:
		return -1
	case at > otherAt:
		return 1
	}
	return strings.Compare(id, otherID)
}

// file is an archive file opened for reading. It is safe for concurrent use.
type file struct {
	r          io.ReaderAt
	runs       []Summary
	indexByRun map[string]int // index into runs
}

// openFile reads the directory of a file of the given size. Corruption of the directory or of rows
// is reported when they are read.
func openFile(r io.ReaderAt, size int64) (*file, error) {
	footer := make([]byte, footerSize)
	if size < int64(footerSize+len(magic)) {
		return nil, fmt.Errorf("%w: it is only %d bytes long", errCorrupt, size)
	}
	if _, err := r.ReadAt(footer, size-int64(footerSize)); err != nil {
		return nil, fmt.Errorf("read the archive file: %w", err)
	}
	offset, n := binary.LittleEndian.Uint64(footer), binary.LittleEndian.Uint64(footer[8:])
	if string(footer[16:]) != magic || offset > uint64(size) || n > uint64(size) || offset+n != uint64(size)-uint64(footerSize) {
		return nil, fmt.Errorf("%w: invalid footer", errCorrupt)
	}
	directory, err := readFrame(r, int64(offset), int64(n))
	if err != nil {
		return nil, err
	}
	p := &file{r: r, indexByRun: map[string]int{}}
	if err := json.Unmarshal(directory, &p.runs); err != nil {
		return nil, fmt.Errorf("%w: invalid directory: %w", errCorrupt, err)
	}
	for i, s := range p.runs {
		if s.Block < 0 || s.BlockSize < 0 || s.Block > size || s.BlockSize > size-s.Block {
			return nil, fmt.Errorf("%w: run %s is out of bounds", errCorrupt, s.Run)
		}
		p.indexByRun[s.Run] = i
	}
	return p, nil
}

// readFrame reads and decompresses a zstd frame of the file.
func readFrame(r io.ReaderAt, offset, size int64) ([]byte, error) {
	compressed := make([]byte, size)
	if _, err := r.ReadAt(compressed, offset); err != nil {
		return nil, fmt.Errorf("read the archive file: %w", err)
	}
	dec, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxMemory))
	if err != nil {
		return nil, fmt.Errorf("read the archive file: %w", err)
	}
	defer dec.Close()
	content, err := dec.DecodeAll(compressed, nil)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errCorrupt, err)
	}
	return content, nil
}

// Runs returns the runs in the file, oldest first. The caller must not modify them.
func (p *file) Runs() []Summary { return p.runs }

// Rows returns the rows of a run. ok is false if the run is not in the file.
func (p *file) Rows(run string) (rows []state.Effect, s Summary, ok bool, err error) {
	i, ok := p.indexByRun[run]
	if !ok {
		return nil, Summary{}, false, nil
	}
	s = p.runs[i]
	block, err := readFrame(p.r, s.Block, s.BlockSize)
	if err != nil {
		return nil, s, true, err
	}
	rows, err = s.rows(block)
	return rows, s, true, err
}

// All returns an iterator over the runs and their rows that reads each block once. It stops at the
// first error and stores it in *err.
func (p *file) All(err *error) func(yield func(Summary, []state.Effect) bool) {
	return func(yield func(Summary, []state.Effect) bool) {
		var block []byte
		blockOffset := int64(-1)
		for _, s := range p.runs {
			if s.Block != blockOffset {
				if block, *err = readFrame(p.r, s.Block, s.BlockSize); *err != nil {
					return
				}
				blockOffset = s.Block
			}
			var rows []state.Effect
			if rows, *err = s.rows(block); *err != nil || !yield(s, rows) {
				return
			}
		}
	}
}

// rows decodes the run's rows from its block.
func (s *Summary) rows(block []byte) (rows []state.Effect, err error) {
	if s.Offset < 0 || s.Size < 0 || s.Offset > len(block) || s.Size > len(block)-s.Offset {
		return nil, fmt.Errorf("%w: run %s extends beyond its block", errCorrupt, s.Run)
	}
	rows, err = decode(block[s.Offset : s.Offset+s.Size])
	if err == nil && checksum(rows) != s.Digest {
		err = fmt.Errorf("%w: checksum mismatch in the rows of run %s", errCorrupt, s.Run)
	}
	return rows, err
}

func decode(section []byte) (rows []state.Effect, err error) {
	in := bytes.NewReader(section)
	for in.Len() > 0 {
		table, err := binary.ReadUvarint(in)
		if err != nil || table == 0 || table > 255 {
			return nil, fmt.Errorf("%w: a row has an invalid table number", errCorrupt)
		}
		n, err := binary.ReadUvarint(in)
		if err != nil || n > uint64(in.Len()) {
			return nil, fmt.Errorf("%w: a row is truncated", errCorrupt)
		}
		offset := len(section) - in.Len()
		rows = append(rows, state.Effect{Table: state.Table(table), Row: section[offset : offset+int(n)]})
		_, _ = in.Seek(int64(n), io.SeekCurrent)
	}
	return rows, nil
}

// checksum returns the hash of a run's rows. It is stored in files, so it must never change.
func checksum(rows []state.Effect) uint64 {
	d := xxhash.New()
	for _, e := range rows {
		_, _ = fmt.Fprintf(d, "%d %d ", e.Table, len(e.Row))
		_, _ = d.Write(e.Row)
	}
	return d.Sum64()
}
