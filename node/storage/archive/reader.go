package archive

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/lrucache"
	"golang.org/x/sync/singleflight"
)

// Blobs stores the archive files.
type Blobs interface {
	Put(ctx context.Context, r io.Reader) (key string, size int64, err error)
	// Path returns the path of a blob on this node's disk, fetching the blob if necessary.
	Path(ctx context.Context, key string) (string, error)
	// Peek reads a blob without keeping a copy.
	Peek(ctx context.Context, key string) (io.ReadCloser, error)
}

// Reader reads archived runs. Every node has one.
type Reader struct {
	// Unseal decrypts a value that contains a secret. IsLost reports whether a blob is gone for
	// good; unless v is nil, it must not have been replaced since v. Both may be nil, and must be set
	// before the Reader is used.
	Unseal func(sealed []byte) (string, error)
	IsLost func(ctx context.Context, v *state.View, key string) bool

	blobs    Blobs
	indexDir string // directory of the index files; "" if they are not saved

	// lists caches the runs of recently listed files, by file key.
	lists lrucache.Cache[string, []Run]
	// runs caches recently read runs, by file key and run, because a stream is read in many parts.
	runs lrucache.Cache[[2]string, *archivedRun]
	// listed caches what the files of assets and streams refer to, by key.
	listed lrucache.Cache[string, Contents]
	// scanned caches the IDs that occur in blobs, by key.
	scanned lrucache.Cache[string, []string]

	loads     singleflight.Group // by file key
	unscanned atomic.Pointer[[]UnscannedHolder]
	lostFiles sync.Map // the keys of archive files that were found to be lost

	mu     sync.Mutex   // guards the fields below
	recent []recentFile // most recently read last
	bytes  int
}

// NewReader returns a Reader of the archive files in blobs. It saves index files in the directory
// indexDir, or not at all if indexDir is "".
func NewReader(blobs Blobs, indexDir string) *Reader {
	lists := lrucache.New[string, []Run](maxCachedLists)
	runs := lrucache.New[[2]string, *archivedRun](maxCachedRuns)
	listed := lrucache.New[string, Contents](maxCachedContents)
	scanned := lrucache.New[string, []string](maxCachedScans)
	return &Reader{blobs: blobs, indexDir: indexDir, lists: lists, runs: runs, listed: listed, scanned: scanned}
}

type recentFile struct {
	key    string
	size   int
	reader *file
}

// maxRecentBytes limits the total size of cached archive files. They are cached because users tend
// to view runs from the same period in succession.
const maxRecentBytes = 32 << 20

// summaryBytes is the approximate memory of a run in the directory of an open file. For small runs,
// that is ten times their size in the file.
const summaryBytes = 600

// maxCachedRuns is the number of archived runs that are cached.
const maxCachedRuns = 4

// open reads an archive file.
func (p *Reader) open(ctx context.Context, key string) (*file, error) {
	p.mu.Lock()
	if i := slices.IndexFunc(p.recent, func(f recentFile) bool { return f.key == key }); i >= 0 {
		f := p.recent[i]
		p.recent = append(slices.Delete(p.recent, i, i+1), f)
		p.mu.Unlock()
		return f.reader, nil
	}
	p.mu.Unlock()
	path, err := p.filePath(ctx, key)
	if err != nil {
		return nil, err
	}
	// A bulk retry restores many runs of a file at once.
	reader, err, _ := p.loads.Do(key, func() (any, error) { return p.load(key, path) })
	return reader.(*file), err
}

// load reads a local archive file into the cache.
func (p *Reader) load(key, path string) (*file, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read the archive file: %w", err)
	}
	reader, err := openFile(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	size := len(data) + summaryBytes*len(reader.Runs())
	p.recent, p.bytes = append(p.recent, recentFile{key, size, reader}), p.bytes+size
	for p.bytes > maxRecentBytes && len(p.recent) > 1 {
		p.bytes -= p.recent[0].size
		p.recent = slices.Delete(p.recent, 0, 1)
	}
	return reader, nil
}

// forget drops the files that have been replaced from the caches.
func (p *Reader) forget(isReplaced func(key string) bool) {
	for _, key := range p.lists.Keys() {
		if isReplaced(key) {
			p.lists.Remove(key)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.recent, p.bytes = slices.DeleteFunc(p.recent, func(f recentFile) bool { return isReplaced(f.key) }), 0
	for _, f := range p.recent {
		p.bytes += f.size
	}
}

func (p *Reader) readBlob(ctx context.Context, key string) ([]byte, error) {
	path, err := p.blobs.Path(ctx, key)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(path)
}

// References reads a stored list of the blobs referenced by rows that were moved out of the tables.
func (p *Reader) References(ctx context.Context, key string) (keys []string, err error) {
	data, err := p.readBlob(ctx, key)
	if err != nil {
		return nil, err
	}
	if len(data)%32 != 0 {
		return nil, fmt.Errorf("blob %s is not a valid key list", key)
	}
	for raw := range slices.Chunk(data, 32) {
		keys = append(keys, hex.EncodeToString(raw))
	}
	return keys, nil
}

// archivedRun is a run that was read from its archive file.
type archivedRun struct {
	run, pack string
	rows      []state.Effect
	summary   Summary
	view      *state.View // of the rows
}

// errNotArchived means that the run is in the tables or does not exist.
var errNotArchived = errors.New("the run is not archived")

func (p *Reader) read(ctx context.Context, v *state.View, run string) (*archivedRun, error) {
	pack := v.PackByRun(run)
	if pack == nil || !pack.Has(run) || v.Run(run) != nil {
		return nil, errNotArchived
	}
	cacheKey := [2]string{pack.BlobKey, run}
	if cached, ok := p.runs.Get(cacheKey); ok {
		return cached, nil
	}
	reader, err := p.open(ctx, pack.BlobKey)
	if err != nil {
		return nil, err
	}
	rows, summary, ok, err := reader.Rows(run)
	if err == nil && !ok {
		err = fmt.Errorf("archive file %s does not contain run %s", pack.ID, run)
	}
	if err != nil {
		return nil, err
	}
	view, err := state.NewView(rows)
	if err != nil {
		return nil, err
	}
	found := &archivedRun{run, pack.ID, rows, summary, view}
	p.runs.Add(cacheKey, found)
	return found, nil
}

// WithRun returns a view that contains the rows of a run, even if it is archived. Unlike
// WithRelated, it does not add the other runs that the run references.
func (p *Reader) WithRun(ctx context.Context, v *state.View, run string) (*state.View, error) {
	r, err := p.read(ctx, v, run)
	if errors.Is(err, errNotArchived) {
		return v, nil
	}
	if err != nil {
		return v, err
	}
	return v.WithFallback(r.view), nil
}

// withLinked reads an archived run and the archived runs that its results link to, directly or
// indirectly. Linked runs come first.
func (p *Reader) withLinked(ctx context.Context, v *state.View, run string) (out []*archivedRun, err error) {
	seen := map[string]bool{}
	var add func(run string) error
	add = func(run string) error {
		if seen[run] {
			return nil
		}
		seen[run] = true
		r, err := p.read(ctx, v, run)
		if errors.Is(err, errNotArchived) {
			return nil
		}
		if err != nil {
			return err
		}
		for e := range r.view.RunExecutions(run, 0) {
			if id, ok := state.ParseExecutionID(e.Result.Link); ok {
				if err := add(id.Run); err != nil {
					return err
				}
			}
		}
		out = append(out, r)
		return nil
	}
	return out, add(run)
}

// maxRelatedRuns limits the additional runs that are read for one document only to show their
// names.
const maxRelatedRuns = 50

// WithRelated returns v extended with the archived runs that a run's document needs: the run
// itself, the runs that its results link to, and the other runs that it references, whose names are
// displayed. It returns v itself if nothing is missing.
func (p *Reader) WithRelated(ctx context.Context, v *state.View, run string) (*state.View, error) {
	if v.AnyPack() == nil {
		return v, nil
	}
	runs, err := p.withLinked(ctx, v, run)
	if err != nil {
		return v, err
	}
	seen, runView := map[string]bool{}, v
	var rows []state.Effect
	add := func(r *archivedRun) {
		if !seen[r.run] {
			seen[r.run] = true
			rows = append(rows, r.rows...)
		}
	}
	for _, r := range runs {
		add(r)
	}
	if len(runs) > 0 {
		runView = runs[len(runs)-1].view
	}
	remaining := maxRelatedRuns
	for id := range referencedRuns(runView, run) {
		if remaining == 0 {
			break
		}
		if seen[id] || v.Run(id) != nil || v.PackByRun(id) == nil {
			continue
		}
		remaining--
		if r, err := p.read(ctx, v, id); err == nil { // on failure, only names are missing
			add(r)
		}
	}
	if len(rows) == 0 {
		return v, nil
	}
	archived, err := state.NewView(rows)
	if err != nil {
		return v, err
	}
	return v.WithFallback(archived), nil
}

// referencedRuns returns an iterator over the runs that a run's document references: its caller,
// runs that its results link to, and runs that it waited for.
func referencedRuns(v *state.View, run string) iter.Seq[string] {
	return func(yield func(string) bool) {
		row := v.Run(run)
		if row == nil {
			return
		}
		names := []string{row.Parent}
		for e := range v.RunExecutions(run, 0) {
			if e.Result != nil {
				names = append(names, e.Result.Link)
			}
			for d := range v.Dependencies(e.ID()) {
				names = append(names, d.On)
			}
			for _, name := range names {
				if id := state.ExtractRunID(name); id != "" && id != run && !yield(id) {
					return
				}
			}
			names = names[:0]
		}
	}
}
