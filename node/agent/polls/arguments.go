package polls

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/filescan"
	"github.com/coflux-mesh/coflux/node/storage/s3"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"golang.org/x/sync/errgroup"
)

const (
	// A poll copies about maxFilesPerPoll files or maxBytesPerPoll bytes, and leaves the rest to
	// the next poll, so that the first runs can start.
	maxFilesPerPoll, maxBytesPerPoll = 200, 1 << 30
	// maxCopiesPerRun is the maximum number of copied files per run, because the references to them
	// must fit in a row.
	maxCopiesPerRun = 500
)

// splitIntoRuns splits groups of files so that each resulting group is the input of one run.
func (f *filesPoll) splitIntoRuns(groups []filescan.Group) (runs []filescan.Group) {
	perRun := max(f.source.Batch, 1)
	if f.source.Batch == state.BatchAll {
		perRun = filescan.MaxFiles
	}
	if f.source.Copy {
		perRun = min(perRun, maxCopiesPerRun)
	}
	for _, g := range groups {
		for files := range slices.Chunk(g.Files, perRun) {
			runs = append(runs, filescan.Group{Files: files, Marked: g.Marked})
		}
	}
	return runs
}

// runsThisPoll returns how many of the runs this poll handles.
func (f *filesPoll) runsThisPoll(runs []filescan.Group) int {
	count, size := 0, int64(0)
	for i, run := range runs {
		if i == MaxRunsPerPoll || f.shouldCopy() && (count >= maxFilesPerPoll || size >= maxBytesPerPoll) {
			return i
		}
		for _, file := range run.Files {
			count, size = count+1, size+file.Size
		}
	}
	return len(runs)
}

func (f *filesPoll) shouldCopy() bool { return f.source.Copy && !f.request.DryRun }

// fileArgument is a file as a run receives it: a path or an asset.
type fileArgument struct {
	filescan.File
	asset *state.Reference
}

// buildArguments returns the file arguments of each run, copying the files if runs receive copies.
// It omits files that have changed in the meantime and files that cannot be copied; the error names
// one of the latter. A directory tree with a marker file is omitted as a whole.
func (f *filesPoll) buildArguments(runs []filescan.Group) ([][]fileArgument, error) {
	all := make([][]fileArgument, len(runs))
	var copies errgroup.Group
	copies.SetLimit(values.MaxParallelFiles)
	for i, run := range runs {
		all[i] = make([]fileArgument, len(run.Files))
		for j, file := range run.Files {
			if all[i][j].File = file; !f.shouldCopy() {
				continue
			}
			copies.Go(func() (err error) {
				if all[i][j].asset, err = f.copy(file); err != nil {
					return fmt.Errorf("cannot copy %s: %w", filescan.Printable(file.Path), err)
				}
				return nil
			})
		}
	}
	err := copies.Wait()
	for i, run := range runs {
		all[i] = slices.DeleteFunc(all[i], func(a fileArgument) bool { return f.shouldCopy() && a.asset == nil })
		if run.Marked && len(all[i]) < len(run.Files) {
			all[i] = nil
		}
	}
	return slices.DeleteFunc(all, func(files []fileArgument) bool { return len(files) == 0 }), err
}

// copy stores a file as an asset. It returns nil if the file has changed since it was listed.
func (f *filesPoll) copy(file filescan.File) (*state.Reference, error) {
	content, unchanged, err := f.open(file)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, s3.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer content.Close()
	var key string
	var size int64
	if local, ok := content.(*os.File); ok {
		key, size, err = f.poller.Store.Blobs.PutFile(f.ctx, local, blob.NoAdoption)
	} else {
		key, size, err = f.poller.Store.Blobs.Put(f.ctx, content)
	}
	if err != nil || size != file.Size || !unchanged() {
		return nil, err
	}
	name := filescan.Printable(path.Base(file.Path))
	entry := asset.Entry{BlobKey: key, Size: size, Metadata: values.FileMetadata(name)}
	ref, err := f.addAsset(asset.List{Name: &name, Entries: map[string]asset.Entry{name: entry}})
	if err != nil {
		return nil, err
	}
	return &ref, nil
}

// open opens a file. After it has been read, unchanged reports whether it is still the file that
// was listed.
func (f *filesPoll) open(file filescan.File) (content io.ReadCloser, unchanged func() bool, err error) {
	if s3.IsURL(file.Path) {
		bucket, key, err := f.bucket(file.Path)
		if err == nil {
			content, err = bucket.GetVersion(f.ctx, key, file.ETag)
		}
		return content, func() bool { return true }, err
	}
	handle, err := f.poller.Store.User.Open(file.Path)
	if err != nil {
		return nil, nil, err
	}
	return handle, func() bool { return file.Unchanged(handle) }, nil
}

// addAsset stores an asset's file list. Its row is written with the poll's findings.
func (tp *triggerPoll) addAsset(list asset.List) (state.Reference, error) {
	r, err := tp.poller.Store.StoreAssetList(tp.ctx, list)
	if err != nil {
		return state.Reference{}, err
	}
	id, _ := assets.AssetID(r.BlobKey)
	tp.mu.Lock()
	defer tp.mu.Unlock()
	tp.assets[id] = *r
	return state.Reference{Kind: state.KindAsset, ID: id, Name: r.Name, Count: r.Count, Size: r.Size}, nil
}

// start requests a run for the files.
func (f *filesPoll) start(files []fileArgument) error {
	var elems, keys []string
	var references []state.Reference
	for i, file := range files {
		if file.asset == nil {
			elems = append(elems, pathJSON(file.Path))
			continue
		}
		elems = append(elems, fmt.Sprintf(`{"type":"ref","index":%d,"origin":%s}`, i, pathJSON(file.Path)))
		keys, references = append(keys, fmt.Sprintf(`{"type":"ref","index":%d}`, i)), append(references, *file.asset)
	}
	join := func(items []string) []byte {
		if f.source.Batch == 0 {
			return []byte(items[0])
		}
		return []byte("[" + strings.Join(items, ",") + "]")
	}
	value, err := f.poller.Store.StoreJSON(f.ctx, join(elems))
	if err != nil {
		return err
	}
	if value.References = references; len(keys) > 0 { // caches compare a File by name and content, not by origin
		value.Key = fmt.Sprintf("%x", sha256.Sum256(join(keys)))
	}
	return f.add(value, filescan.FormatExample(files[0].Path, len(files)))
}

// pathJSON encodes a path as a JSON string. Bytes that are not valid UTF-8 become the surrogates
// that Python uses to open such a file.
func pathJSON(name string) string {
	var b strings.Builder
	for name != "" {
		r, n := utf8.DecodeRuneInString(name)
		switch {
		case r == utf8.RuneError && n == 1:
			fmt.Fprintf(&b, `\udc%02x`, name[0])
		case r < ' ' || r == '"' || r == '\\':
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
		name = name[n:]
	}
	return `"` + b.String() + `"`
}
