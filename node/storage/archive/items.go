package archive

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sort"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/streams"
	"github.com/klauspost/compress/zstd"
)

// An item file holds a part of a stream that has been moved out of the tables:
//
//	blocks      zstd frames, each a row of table chunks with at most blockItems items
//	directory   for each block: the number of its first item (8, LE) | its offset (8, LE)
//	footer      offset of the directory (8, LE)
//
// Reading a range of items therefore takes one block, and a file is written in a single pass.
const blockItems = 256

// itemWriter writes a file of stream items.
type itemWriter struct {
	file      bytes.Buffer
	enc       *zstd.Encoder
	block     state.Chunk
	directory []byte
}

func newItemWriter(stream string, first int64) (*itemWriter, error) {
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	return &itemWriter{enc: enc, block: state.Chunk{Stream: stream, First: first}}, err
}

func (w *itemWriter) add(items []state.Value) error {
	for _, item := range items {
		if w.block.Items = append(w.block.Items, item); len(w.block.Items) == blockItems {
			if err := w.endBlock(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *itemWriter) endBlock() error {
	if len(w.block.Items) == 0 {
		return nil
	}
	row, err := state.EncodeRow(&w.block)
	if err != nil {
		return err
	}
	w.directory = binary.LittleEndian.AppendUint64(w.directory, uint64(w.block.First))
	w.directory = binary.LittleEndian.AppendUint64(w.directory, uint64(w.file.Len()))
	w.file.Write(w.enc.EncodeAll(row.Row, nil))
	w.block.First, w.block.Items = w.block.Next(), w.block.Items[:0]
	return nil
}

func (w *itemWriter) close() (*bytes.Buffer, error) {
	if err := w.endBlock(); err != nil {
		return nil, err
	}
	offset := w.file.Len()
	w.file.Write(w.directory)
	w.file.Write(binary.LittleEndian.AppendUint64(nil, uint64(offset)))
	return &w.file, nil
}

// Items returns the items of a stream starting at item, up to the end of one chunk or block. The
// result is empty if those items do not exist yet.
func (p *Reader) Items(ctx context.Context, v *state.View, id state.StreamID, item int64) ([]state.Value, error) {
	for c := range v.Chunks(id, item) {
		if c.Next() <= item || c.First > item { // later chunks come first if the run is being removed from the tables and is also read from its archive
			continue
		}
		if c.BlobKey == "" {
			return c.Items[item-c.First:], nil
		}
		path, err := p.blobs.Path(ctx, c.BlobKey)
		if err != nil {
			return nil, fmt.Errorf("cannot read the items of stream %s: %w", id, err)
		}
		f, err := os.Open(path)
		if err != nil {
			return nil, fmt.Errorf("cannot read the items of stream %s: %w", id, err)
		}
		defer f.Close()
		var items []state.Value
		info, err := f.Stat()
		if err == nil {
			items, err = readItems(f, info.Size(), id, item)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot read the items of stream %s: blob %s: %w", id, c.BlobKey, err)
		}
		return items, nil
	}
	return nil, nil
}

// readItems reads the block that contains item, and returns the block's items from item onward.
func readItems(f io.ReaderAt, size int64, id state.StreamID, item int64) ([]state.Value, error) {
	footer, end := make([]byte, 8), size-8
	if _, err := f.ReadAt(footer, end); err != nil {
		return nil, errCorrupt
	}
	dirOffset := int64(binary.LittleEndian.Uint64(footer))
	if dirOffset < 0 || dirOffset >= end || (end-dirOffset)%16 != 0 {
		return nil, errCorrupt
	}
	directory := make([]byte, end-dirOffset)
	if _, err := f.ReadAt(directory, dirOffset); err != nil {
		return nil, err
	}
	fieldAt := func(i int) int64 { return int64(binary.LittleEndian.Uint64(directory[8*i:])) }
	blocks := len(directory) / 16
	block := sort.Search(blocks, func(i int) bool { return fieldAt(2*i) > item }) - 1
	if block < 0 {
		return nil, errCorrupt
	}
	from, to := fieldAt(2*block+1), dirOffset
	if block+1 < blocks {
		to = fieldAt(2*block + 3)
	}
	if from < 0 || from >= to || to > dirOffset {
		return nil, errCorrupt
	}
	row, err := readFrame(f, from, to-from)
	if err != nil {
		return nil, err
	}
	view, err := state.NewView([]state.Effect{{Table: state.TableChunks, Row: row}})
	if err != nil {
		return nil, err
	}
	if c := view.ChunkBefore(id, item+1); c != nil && item < c.Next() {
		return c.Items[item-c.First:], nil
	}
	return nil, errCorrupt
}

// mergeItems moves the items of long streams out of the tables, so that an endless stream needs
// only one row for many items. A stream whose items cannot be read does not block the others. If
// there is a lot to move, mergeItems returns after archiveInterval, because the Archiver has other
// work too.
func (p *Archiver) mergeItems(ctx context.Context) error {
	failed := map[string]error{} // by stream
	start := p.Clock()
	for hasMore := true; hasMore && ctx.Err() == nil && p.Clock()-start < archiveInterval; {
		hasMore = false
		v := p.State.View()
		for last := range v.FullChunks() {
			id, _ := state.ParseStreamID(last.Stream)
			if failed[last.Stream] != nil || v.Run(id.Run) == nil { // a run without a row is being archived or restored, so some chunks are missing
				continue
			}
			if v.Run(id.Run).ValuesExpiredAt != 0 {
				continue
			}
			if err := p.mergeChunks(ctx, v, last); err != nil {
				failed[last.Stream] = err
				continue
			}
			hasMore = true
		}
	}
	return errors.Join(slices.Collect(maps.Values(failed))...)
}

// mergeChunks moves the items of several adjacent chunks, ending with last, into one blob.
func (p *Archiver) mergeChunks(ctx context.Context, v *state.View, last *state.Chunk) error {
	id, _ := state.ParseStreamID(last.Stream)
	r := &streams.MergeChunks{Stream: last.Stream, First: last.First, Next: last.Next()}
	refs := references{p.Reader.References, map[string]bool{}}
	for n, c := 0, last; n < state.ChunksPerMerge; n, c = n+1, v.ChunkBefore(id, r.First) {
		if err := refs.add(ctx, state.BlobKeys(c.Items), c.RefsKey); err != nil {
			return err
		}
		r.First = c.First
	}
	w, err := newItemWriter(last.Stream, r.First)
	for next := r.First; err == nil && next < r.Next; {
		var items []state.Value
		if items, err = p.Reader.Items(ctx, v, id, next); err == nil {
			next, err = next+int64(len(items)), w.add(items)
		}
	}
	if err != nil {
		return err
	}
	file, err := w.close()
	if err != nil {
		return err
	}
	if r.BlobKey, r.Size, err = p.Reader.blobs.Put(ctx, file); err != nil {
		return err
	}
	if r.RefsKey, err = refs.store(ctx, p.Reader.blobs); err != nil {
		return err
	}
	reply, err := p.Do(ctx, r)
	if err == nil && reply.Err != nil {
		err = reply.Err
	}
	return err
}
