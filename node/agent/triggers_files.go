package agent

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/asset"
	"github.com/coflux-mesh/coflux/node/contain"
	"github.com/coflux-mesh/coflux/node/newfiles"
	"github.com/coflux-mesh/coflux/node/s3"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"golang.org/x/sync/errgroup"
)

const (
	// listPatience is how long the folders of a trigger may take to be listed.
	listPatience = 2 * time.Minute
	// A look copies about copiedFiles or copiedBytes, and leaves the rest to the next one, so that the first runs can start.
	copiedFiles, copiedBytes = 200, 1 << 30
	// maxCopied is how many copied files a run gets at most: the references to them have to fit a row.
	maxCopied = 500
)

// watched is what the looks at files share. The zero value is ready.
type watched struct {
	// hung has the triggers of which a look was given up and still waits for a folder. No further one begins, because each would block a thread.
	hung    sync.Map
	buckets sync.Map // by folder and secrets
}

// forFiles looks for new files.
func (l *look) forFiles(secrets map[string]string) error {
	name := l.ask.Module + "/" + l.ask.Target
	if _, hung := l.a.watched.hung.Load(name); hung {
		return errors.New("its folder has not answered the look before this one yet")
	}
	f := &filesLook{look: l, source: &l.ask.Source, secrets: secrets, listed: make(chan struct{})}
	done := make(chan error, 1)
	go func() { done <- f.contained() }()
	patience := time.NewTimer(listPatience)
	defer patience.Stop()
	for listed, late := f.listed, patience.C; ; {
		select {
		case err := <-done:
			return err
		case <-listed:
			listed, late = nil, nil
			continue
		case <-late:
		case <-l.ctx.Done():
		}
		l.a.watched.hung.Store(name, true)
		go func() { <-done; l.a.watched.hung.Delete(name) }()
		return fmt.Errorf("%s does not answer, or is too slow", strings.Join(f.source.What, " or "))
	}
}

// filesLook is the part of a look that touches files, and may hang with their server.
type filesLook struct {
	*look
	source  *state.Source
	secrets map[string]string
	listed  chan struct{}
}

func (f *filesLook) contained() (err error) {
	if bug := contain.Call(f.a.Log, "a look at files", func() { err = f.run() }); bug != nil {
		return errors.New(bugMessage + bug.Error())
	}
	return err
}

func (f *filesLook) run() error {
	listing, err := f.list()
	if close(f.listed); err != nil {
		return err
	}
	memory, err := f.recall()
	if err != nil {
		return err
	}
	sorted := memory.Sort(f.source, listing, f.ask.Now)
	f.explain(listing, sorted)
	again := sorted.Again
	var arguments []fileArgument
	left := sorted.Whole
	for len(left) > 0 && len(arguments) == 0 && f.ctx.Err() == nil { // files that cannot be copied hold up no others
		files, failed := f.share(left), error(nil)
		arguments, failed = f.arguments(files)
		left, err = left[len(files):], cmp.Or(err, failed)
	}
	if len(left) > 0 {
		again = time.Millisecond
	}
	f.mu.Lock()
	if f.said.AgainMS = again.Milliseconds(); err != nil { // the other files get their runs
		f.said.Error = err.Error()
	}
	f.mu.Unlock()
	for some := range slices.Chunk(arguments, f.perRun()) {
		if err := f.start(some); err != nil {
			return err
		}
		for _, a := range some {
			memory.Started(a.File)
		}
	}
	return f.remember(memory)
}

func (f *filesLook) list() (*newfiles.Listing, error) {
	listing := &newfiles.Listing{Marker: f.source.Marker}
	for _, text := range f.source.What {
		p, err := newfiles.Parse(text)
		if err == nil && s3.Is(text) {
			var bucket *s3.Bucket
			if bucket, err = f.bucket(p.Folder); err == nil {
				err = listing.AddBucket(f.ctx, p, bucket)
			}
		} else if err == nil {
			err = f.a.Values.User.Do(func() error { return listing.AddFolder(f.ctx, p) })
		}
		if err != nil {
			return nil, err
		}
	}
	return listing, nil
}

// bucket opens s3://BUCKET/PREFIX once for all looks with the same secrets.
func (f *filesLook) bucket(place string) (*s3.Bucket, error) {
	key := fmt.Sprintf("%q %q", place, f.secrets)
	if known, ok := f.a.watched.buckets.Load(key); ok {
		return known.(*s3.Bucket), nil
	}
	name, prefix, err := s3.Split(place)
	if err != nil {
		return nil, err
	}
	bucket, err := s3.OpenWith(name, prefix, f.secrets)
	if err == nil {
		f.a.watched.buckets.Store(key, bucket)
	}
	return bucket, err
}

func (f *filesLook) recall() (*newfiles.Memory, error) {
	parts := map[string][]byte{}
	for _, m := range f.ask.Memory {
		if !newfiles.IsPart(m.Name) {
			continue
		}
		if parts[m.Name] = m.Value.Data; m.Value.BlobKey == "" {
			continue
		}
		file, err := f.a.Values.Blobs.Path(f.ctx, m.Value.BlobKey)
		if err == nil {
			parts[m.Name], err = os.ReadFile(file)
		}
		if err != nil {
			return nil, fmt.Errorf("its memory cannot be read: %w", err)
		}
	}
	return newfiles.Recall(parts)
}

func (f *filesLook) remember(memory *newfiles.Memory) error {
	if f.ask.Trial {
		return nil
	}
	changed, dropped := memory.Changes()
	for _, name := range slices.Sorted(maps.Keys(changed)) {
		value, err := Values{Blobs: f.a.Values.Blobs}.Text(f.ctx, changed[name])
		if err != nil {
			return fmt.Errorf("its memory cannot be stored: %w", err)
		}
		f.memory = append(f.memory, state.Memory{Name: name, Value: value})
	}
	f.dropped = dropped
	return nil
}

// explain says what people would otherwise wonder about.
func (f *filesLook) explain(listing *newfiles.Listing, sorted newfiles.Sorted) {
	f.mu.Lock()
	if n := len(sorted.Waiting); n > 0 && f.source.Marker != "" {
		f.said.Waits = fmt.Sprintf("waits for a marker %s that is not older than the file: %s", f.source.Marker, some(sorted.Waiting[0].Path, n))
	} else if n > 0 {
		f.said.Waits = fmt.Sprintf("waits until nothing has changed for %s: %s", wire.Millis(f.source.Rest), some(sorted.Waiting[0].Path, n))
	}
	f.mu.Unlock()
	if sorted.Known > 0 {
		f.note("passes over what it knows with the same size and time: %s", some(sorted.Example.Path, sorted.Known))
	}
	if first, count := listing.Others(); count > 0 {
		f.note("passes over what does not match: %s", some(first, count))
	}
	if listing.Closed != "" {
		f.note("passes over the folder %s, which may not be read", readable(listing.Closed))
	}
}

// some names several files by one of them.
func some(one string, count int) string {
	if one = strings.ReplaceAll(readable(one), "\n", `\n`); count == 1 {
		return one
	}
	return fmt.Sprintf("%s and %d more", one, count-1)
}

func readable(name string) string { return strings.ToValidUTF8(name, "\uFFFD") }

// perRun is how many files a run gets at most.
func (f *filesLook) perRun() int {
	n := max(f.source.Batch, 1)
	if f.source.Batch == state.BatchAll {
		n = newfiles.MaxFiles
	}
	if f.source.Copy {
		n = min(n, maxCopied)
	}
	return n
}

// share gives the files that this look takes. It fills its last batch, if there are enough.
func (f *filesLook) share(whole []newfiles.File) []newfiles.File {
	size, perRun := int64(0), f.perRun()
	for i, file := range whole {
		if i%perRun == 0 && (i/perRun == MaxFound || f.source.Copy && !f.ask.Trial && (i >= copiedFiles || size >= copiedBytes)) {
			return whole[:i]
		}
		size += file.Size
	}
	return whole
}

// fileArgument is a file as a run gets it: its path, or else an asset.
type fileArgument struct {
	newfiles.File
	asset *state.Reference
}

// arguments copies the files, if runs get copies. It leaves out those that have changed meanwhile, and those that cannot be copied, of which err names one.
func (f *filesLook) arguments(files []newfiles.File) ([]fileArgument, error) {
	all := make([]fileArgument, len(files))
	var copies errgroup.Group
	copies.SetLimit(filesAtOnce)
	copied := f.source.Copy && !f.ask.Trial
	for i, file := range files {
		if all[i].File = file; !copied {
			continue
		}
		copies.Go(func() (err error) {
			if all[i].asset, err = f.copy(file); err != nil {
				return fmt.Errorf("%s cannot be copied: %w", readable(file.Path), err)
			}
			return nil
		})
	}
	err := copies.Wait()
	return slices.DeleteFunc(all, func(a fileArgument) bool { return copied && a.asset == nil }), err
}

// copy makes an asset of a file; nil if the file is not the same any more.
func (f *filesLook) copy(file newfiles.File) (*state.Reference, error) {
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
	name := readable(path.Base(file.Path))
	ref, err := f.addAsset(asset.List{Name: &name, Entries: map[string]asset.Entry{name: {BlobKey: key, Size: size, Metadata: typeOf(name)}}})
	if err != nil {
		return nil, err
	}
	return &ref, nil
}

// open reads a file. unchanged tells afterwards whether it is still the one that was listed.
func (f *filesLook) open(file newfiles.File) (content io.ReadCloser, unchanged func() bool, err error) {
	if name, key, err := s3.Split(file.Path); err == nil {
		bucket, err := f.bucket("s3://" + name + "/")
		if err == nil {
			content, err = bucket.Get(f.ctx, key)
		}
		return content, func() bool {
			written, err := bucket.Written(f.ctx, key)
			return err == nil && written.Unix() <= file.Changed/1000+1 // the answer has whole seconds, which servers round in either way
		}, err
	}
	opened, err := f.a.Values.User.Open(file.Path)
	if err != nil {
		return nil, nil, err
	}
	return opened, func() bool {
		info, err := opened.Stat()
		return err == nil && info.Size() == file.Size && info.ModTime().UnixMilli() == file.Changed
	}, nil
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
	var texts []string
	var references []state.Reference
	for _, file := range files {
		if file.asset == nil {
			texts = append(texts, pathText(file.Path))
		} else {
			texts, references = append(texts, fmt.Sprintf(`{"type":"ref","index":%d}`, len(references))), append(references, *file.asset)
		}
	}
	text := texts[0]
	if f.source.Batch != 0 {
		text = "[" + strings.Join(texts, ",") + "]"
	}
	value, err := f.a.Values.Text(f.ctx, []byte(text))
	if err != nil {
		return err
	}
	value.References = references
	return f.add(value, some(files[0].Path, len(files)))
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
