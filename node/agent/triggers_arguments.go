package agent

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
	"github.com/coflux-mesh/coflux/node/storage/asset"
	"github.com/coflux-mesh/coflux/node/storage/filescan"
	"github.com/coflux-mesh/coflux/node/storage/s3"
	"github.com/coflux-mesh/coflux/scheduler"
	"golang.org/x/sync/errgroup"
)

const (
	// A poll copies about copiedFiles or copiedBytes, and leaves the rest to the next one, so that the
	// first runs can start.
	copiedFiles, copiedBytes = 200, 1 << 30
	// maxCopied is how many copied files a run gets at most: the references to them have to fit a row.
	maxCopied = 500
)

// runsOf splits groups into the files of single runs.
func (f *filesLook) runsOf(groups []filescan.Group) (runs []filescan.Group) {
	perRun := max(f.source.Batch, 1)
	if f.source.Batch == state.BatchAll {
		perRun = filescan.MaxFiles
	}
	if f.source.Copy {
		perRun = min(perRun, maxCopied)
	}
	for _, g := range groups {
		for files := range slices.Chunk(g.Files, perRun) {
			runs = append(runs, filescan.Group{Files: files, Marked: g.Marked})
		}
	}
	return runs
}

// share returns how many of the runs this poll takes.
func (f *filesLook) share(runs []filescan.Group) int {
	count, size := 0, int64(0)
	for i, run := range runs {
		if i == MaxFound || f.copies() && (count >= copiedFiles || size >= copiedBytes) {
			return i
		}
		for _, file := range run.Files {
			count, size = count+1, size+file.Size
		}
	}
	return len(runs)
}

func (f *filesLook) copies() bool { return f.source.Copy && !f.ask.Trial }

// fileArgument is a file as a run gets it: its path, or else an asset.
type fileArgument struct {
	filescan.File
	asset *state.Reference
}

// arguments copies the files, if runs get copies. It leaves out those that have changed meanwhile and
// those that cannot be copied, of which the error names one. A marked tree is left out as a whole.
func (f *filesLook) arguments(runs []filescan.Group) ([][]fileArgument, error) {
	all := make([][]fileArgument, len(runs))
	var copies errgroup.Group
	copies.SetLimit(filesAtOnce)
	for i, run := range runs {
		all[i] = make([]fileArgument, len(run.Files))
		for j, file := range run.Files {
			if all[i][j].File = file; !f.copies() {
				continue
			}
			copies.Go(func() (err error) {
				if all[i][j].asset, err = f.copy(file); err != nil {
					return fmt.Errorf("%s cannot be copied: %w", filescan.Printable(file.Path), err)
				}
				return nil
			})
		}
	}
	err := copies.Wait()
	for i, run := range runs {
		all[i] = slices.DeleteFunc(all[i], func(a fileArgument) bool { return f.copies() && a.asset == nil })
		if run.Marked && len(all[i]) < len(run.Files) {
			all[i] = nil
		}
	}
	return slices.DeleteFunc(all, func(files []fileArgument) bool { return len(files) == 0 }), err
}

// copy makes an asset of a file; nil if the file is not the same any more.
func (f *filesLook) copy(file filescan.File) (*state.Reference, error) {
	content, unchanged, err := f.open(file)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, s3.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer content.Close()
	key, size, err := f.a.Values.Blobs.Put(f.ctx, content)
	if err != nil || size != file.Size || !unchanged() {
		return nil, err
	}
	name := filescan.Printable(path.Base(file.Path))
	ref, err := f.addAsset(asset.List{Name: &name, Entries: map[string]asset.Entry{name: {BlobKey: key, Size: size, Metadata: typeOf(name)}}})
	if err != nil {
		return nil, err
	}
	return &ref, nil
}

// open reads a file. unchanged tells afterwards whether it is still the one that was listed.
func (f *filesLook) open(file filescan.File) (content io.ReadCloser, unchanged func() bool, err error) {
	if s3.Is(file.Path) {
		bucket, key, err := f.bucket(file.Path)
		if err == nil {
			content, err = bucket.GetVersion(f.ctx, key, file.ETag)
		}
		return content, func() bool { return true }, err
	}
	opened, err := f.a.Values.User.Open(file.Path)
	if err != nil {
		return nil, nil, err
	}
	return opened, func() bool { return file.Unchanged(opened) }, nil
}

// addAsset stores the list of an asset. Its row is written with what the look has found.
func (l *look) addAsset(list asset.List) (state.Reference, error) {
	r, err := l.a.Values.persisted(l.ctx, list)
	if err != nil {
		return state.Reference{}, err
	}
	id, _ := scheduler.AssetID(r.BlobKey)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.assets[id] = *r
	return state.Reference{Kind: state.KindAsset, ID: id, Name: r.Name, Count: r.Count, Size: r.Size}, nil
}

// start asks for the run of some files.
func (f *filesLook) start(files []fileArgument) error {
	var texts, keys []string
	var references []state.Reference
	for i, file := range files {
		if file.asset == nil {
			texts = append(texts, pathText(file.Path))
			continue
		}
		texts = append(texts, fmt.Sprintf(`{"type":"ref","index":%d,"origin":%s}`, i, pathText(file.Path)))
		keys, references = append(keys, fmt.Sprintf(`{"type":"ref","index":%d}`, i)), append(references, *file.asset)
	}
	join := func(texts []string) []byte {
		if f.source.Batch == 0 {
			return []byte(texts[0])
		}
		return []byte("[" + strings.Join(texts, ",") + "]")
	}
	value, err := f.a.Values.Text(f.ctx, join(texts))
	if err != nil {
		return err
	}
	if value.References = references; len(keys) > 0 { // caches compare a File by name and content, not by origin
		value.Key = fmt.Sprintf("%x", sha256.Sum256(join(keys)))
	}
	return f.add(value, filescan.Some(files[0].Path, len(files)))
}

// pathText is a path in JSON. Bytes that are no UTF-8 become the surrogates with which Python opens such a file.
func pathText(name string) string {
	var text strings.Builder
	for name != "" {
		r, n := utf8.DecodeRuneInString(name)
		switch {
		case r == utf8.RuneError && n == 1:
			fmt.Fprintf(&text, `\udc%02x`, name[0])
		case r < ' ' || r == '"' || r == '\\':
			fmt.Fprintf(&text, `\u%04x`, r)
		default:
			text.WriteRune(r)
		}
		name = name[n:]
	}
	return `"` + text.String() + `"`
}
