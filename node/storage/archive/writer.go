package archive

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"iter"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/oklog/ulid/v2"
)

// maxTargets limits the number of workflows listed in the row of an archive file.
const maxTargets = 64

// Writer builds an archive file and the fields of its row.
type Writer struct {
	file    bytes.Buffer
	writer  *fileWriter
	row     packs.PackFile
	refs    references
	targets map[string]bool
	bytes   int // total size of the rows
}

// NewWriter starts an archive file. readKeyList is Reader.References.
func NewWriter(readKeyList func(ctx context.Context, key string) ([]string, error)) *Writer {
	w := &Writer{refs: references{readKeyList, map[string]bool{}}, targets: map[string]bool{},
		row: packs.PackFile{ID: "P" + ulid.MustNew(ulid.Now(), rand.Reader).String()}}
	w.writer = newFileWriter(&w.file)
	return w
}

// Add writes a run.
func (w *Writer) Add(ctx context.Context, s Summary, rows []state.Effect) error {
	if err := w.refs.addRows(ctx, rows); err != nil {
		return err
	}
	for _, row := range rows {
		w.bytes += len(row.Row)
	}
	if len(w.targets) == 0 {
		w.row.First = s.CreatedAt
	}
	w.row.First, w.row.Last = min(w.row.First, s.CreatedAt), max(w.row.Last, s.CreatedAt)
	w.targets[s.Module+"/"+s.Target] = true
	w.writer.Add(s, rows)
	return nil
}

// Store stores the file as one blob, and the list of blobs that its runs reference as another.
// Without runs, it stores nothing.
func (w *Writer) Store(ctx context.Context, blobs Blobs) (packs.PackFile, error) {
	if err := w.writer.Close(); err != nil || len(w.targets) == 0 {
		return w.row, err
	}
	if len(w.targets) <= maxTargets {
		w.row.Targets = slices.Sorted(maps.Keys(w.targets))
	}
	var err error
	if w.row.BlobKey, w.row.Size, err = blobs.Put(ctx, &w.file); err == nil {
		w.row.RefsKey, err = w.refs.store(ctx, blobs)
	}
	return w.row, err
}

// references collects the blobs referenced by rows that are being moved out of the tables.
type references struct {
	readKeyList func(ctx context.Context, key string) ([]string, error)
	keys        map[string]bool
}

func (r references) addRows(ctx context.Context, rows []state.Effect) error {
	for _, row := range rows {
		keys, list, err := row.BlobKeys()
		if err == nil {
			err = r.add(ctx, slices.Values(keys), list)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// add adds keys, and the keys in list, which is a blob written by store.
func (r references) add(ctx context.Context, keys iter.Seq[string], list string) error {
	for key := range keys {
		r.keys[key] = true
	}
	if list == "" {
		return nil
	}
	listed, err := r.readKeyList(ctx, list)
	for _, key := range listed {
		r.keys[key] = true
	}
	return err
}

// store writes the keys as a blob, sorted and 32 bytes each, and returns the blob's key, or "" if
// there are no keys.
func (r references) store(ctx context.Context, blobs Blobs) (key string, err error) {
	if len(r.keys) == 0 {
		return "", nil
	}
	var list bytes.Buffer
	for _, key := range slices.Sorted(maps.Keys(r.keys)) {
		if raw, err := hex.DecodeString(key); err == nil {
			list.Write(raw)
		}
	}
	key, _, err = blobs.Put(ctx, &list)
	return key, err
}
