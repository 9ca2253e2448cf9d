package values

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// MaxParallelFiles is the maximum number of files that an execution stores or writes concurrently.
// Each transfer blocks on disk I/O.
const MaxParallelFiles = 16

// Files transfers the files of one execution or poll, and tracks those that it has stored.
type Files struct {
	store Store
	wg    *sync.WaitGroup
	sem   chan struct{} // limits concurrent transfers

	mu     sync.Mutex // guards stored
	stored map[string]storedFile
}

type storedFile struct {
	size     int64
	storedAt time.Time
}

// NewFiles returns a Files whose transfers run in wg.
func NewFiles(store Store, wg *sync.WaitGroup) *Files {
	return &Files{store: store, wg: wg, sem: make(chan struct{}, MaxParallelFiles), stored: map[string]storedFile{}}
}

func (f *Files) add(key string, size int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stored[key] = storedFile{size, time.Now()}
}

// size returns the size of a file that the execution has stored, and whether enough of its lease
// remains.
func (f *Files) size(key string) (size int64, leased, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s, ok := f.stored[key]
	return s.size, ok && time.Since(s.storedAt) < blob.Lease/2, ok
}

// transferAsync runs a file operation, subject to MaxParallelFiles, in parallel with the process's
// other requests.
func (f *Files) transferAsync(ctx context.Context, do func() error, done func(error)) {
	f.wg.Go(func() {
		select {
		case f.sem <- struct{}{}:
			err := do()
			<-f.sem
			done(err)
		case <-ctx.Done():
			done(ctx.Err())
		}
	})
}

// UploadBlob stores a file.
func (f *Files) UploadBlob(ctx context.Context, path string, reply func(string, error)) {
	var key string
	f.transferAsync(ctx, func() (err error) {
		key, err = f.upload(ctx, path)
		return err
	}, func(err error) { reply(key, err) })
}

func (f *Files) upload(ctx context.Context, path string) (string, error) {
	if !filepath.IsAbs(path) {
		return "", fmt.Errorf("%q is not an absolute path", path)
	}
	file, err := f.store.User.Open(path)
	if err != nil {
		return "", fmt.Errorf("cannot read the file: %w", err)
	}
	defer file.Close()
	key, size, err := f.store.Blobs.PutFile(ctx, file, blob.NoAdoption)
	if err != nil {
		return "", fmt.Errorf("store %s: %w", path, err)
	}
	f.add(key, size)
	return key, nil
}

// DownloadBlob writes a blob to a file of the execution.
func (f *Files) DownloadBlob(ctx context.Context, key, path string, part protocol.ByteRange, reply func(error)) {
	f.transferAsync(ctx, func() error { return f.download(ctx, key, path, part) }, reply)
}

func (f *Files) download(ctx context.Context, key, target string, part protocol.ByteRange) error {
	if blob.CheckKey(key) != nil {
		return fmt.Errorf("blob not found: %s", key)
	}
	if !filepath.IsAbs(target) {
		return fmt.Errorf("%q is not an absolute path", target)
	}
	source, err := f.store.Blobs.Path(ctx, key)
	if errors.Is(err, blob.ErrNotFound) {
		return fmt.Errorf("blob not found: %s", key)
	}
	if err != nil {
		return err
	}
	src, err := os.Open(source)
	if err != nil {
		return err
	}
	defer src.Close()
	if _, err := src.Seek(part.Offset, io.SeekStart); err != nil {
		return err
	}
	var content io.Reader = src
	if part.Length != nil {
		content = io.LimitReader(src, *part.Length)
	}
	if err := f.store.User.Do(func() error { return writeCopy(content, target) }); err != nil {
		return fmt.Errorf("cannot write %s: %w", target, err)
	}
	return nil
}

// writeCopy writes a file atomically, replacing any existing one.
func writeCopy(src io.Reader, target string) error {
	dir := filepath.Dir(target)
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	dst, err := atomicfile.Create(target, atomicfile.Options{Perm: 0o666, Prefix: ".coflux-"})
	if err != nil {
		return err
	}
	defer dst.Discard()
	if _, err := io.Copy(dst, src); err != nil {
		return err
	}
	return dst.Commit()
}
