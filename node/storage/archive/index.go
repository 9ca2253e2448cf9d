package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/consensus/state"
)

// An index file holds the searchable text of the runs in an archive file. Each node builds its own
// index files, so they can be deleted at any time:
//
//	run ID | " " | outcome | "\n" | SearchText | "\x00"
//
// A search scans them sequentially. That takes less than a tenth of a second for 100,000 runs, and
// retains no memory afterwards.
const indexFormat = ".index4"

// matchingRuns returns the runs of an archive file that match the outcomes and search terms of q.
func (p *Reader) matchingRuns(ctx context.Context, v *state.View, pack *state.Pack, q *Query) (map[string]bool, error) {
	index, err := p.index(ctx, v, pack.BlobKey)
	if err != nil {
		return nil, err
	}
	found := map[string]bool{}
	if !containsAll(index, q.Search) { // a rare term is absent from most files
		return found, nil
	}
	for record := range bytes.SplitSeq(index, []byte{0}) {
		head := max(bytes.IndexByte(record, '\n'), 0)
		run, outcome, _ := strings.Cut(string(record[:head]), " ")
		if (len(q.Outcomes) == 0 || slices.Contains(q.Outcomes, outcome)) && containsAll(record[head:], q.Search) {
			found[run] = true
		}
	}
	delete(found, "") // the empty string after the last record
	return found, nil
}

// index returns the contents of an index file, and builds it if it does not exist.
func (p *Reader) index(ctx context.Context, v *state.View, key string) ([]byte, error) {
	path := filepath.Join(p.indexDir, key+indexFormat)
	index, err := os.ReadFile(path)
	if err == nil && p.indexDir != "" {
		return index, nil
	}
	reader, err := p.open(ctx, key)
	if err != nil {
		return nil, err
	}
	index = nil
	for s, rows := range reader.All(&err) {
		run, viewErr := state.NewView(rows)
		if viewErr != nil {
			return nil, viewErr
		}
		index = append(index, s.Run+" "+s.Outcome+"\n"+strings.ReplaceAll(SearchText(v, run, s.Run), "\x00", "")+"\x00"...)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	if err == nil && p.indexDir != "" {
		p.saveIndex(path, index)
	}
	return index, err
}

// saveIndex writes an index file atomically, because searches trust its contents. If that fails,
// the next search rebuilds the index.
func (p *Reader) saveIndex(path string, index []byte) {
	_ = atomicfile.Write(path, index, atomicfile.Options{Sync: atomicfile.SyncContent})
}

// indexInterval is how often a node checks for archive files without an index.
const indexInterval = 30 * time.Second

// Index builds index files, and removes the index files of deleted archives, until ctx is done.
// read must return the mesh's current tables, because the local tables of a node that has just
// started list no archive files.
func (p *Reader) Index(ctx context.Context, read func(context.Context) (*state.View, error)) error {
	if err := os.MkdirAll(p.indexDir, 0o700); err != nil {
		return fmt.Errorf("cannot create the index directory for archived runs: %w", err)
	}
	for tick := time.NewTicker(indexInterval); ; {
		readCtx, cancel := context.WithTimeout(ctx, indexInterval)
		v, err := read(readCtx)
		cancel()
		if err == nil { // an error means that there is currently no quorum
			p.updateIndexes(ctx, v)
		}
		select {
		case <-ctx.Done():
			tick.Stop()
			return nil
		case <-tick.C:
		}
	}
}

func (p *Reader) updateIndexes(ctx context.Context, v *state.View) {
	liveIndexes := map[string]bool{}
	for pack := range v.Packs() {
		if pack.BlobKey == "" || pack.Runs == "" {
			continue
		}
		name := pack.BlobKey + indexFormat
		liveIndexes[name], liveIndexes[pack.BlobKey+inventoryFormat] = true, true
		if _, err := os.Stat(filepath.Join(p.indexDir, name)); errors.Is(err, fs.ErrNotExist) {
			_, _ = p.index(ctx, v, pack.BlobKey) // failures are retried later
		}
		if ctx.Err() != nil {
			return
		}
	}
	p.forget(func(key string) bool { return !liveIndexes[key+indexFormat] })
	entries, _ := os.ReadDir(p.indexDir)
	for _, e := range entries {
		if !liveIndexes[e.Name()] && !isRecentScan(e) {
			_ = os.Remove(filepath.Join(p.indexDir, e.Name()))
		}
	}
}

func isRecentScan(e fs.DirEntry) bool {
	info, err := e.Info()
	return err == nil && strings.HasSuffix(e.Name(), scanFormat) && time.Since(info.ModTime()) < savedScanTTL
}
