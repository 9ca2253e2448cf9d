// Package download writes blobs to files below a directory, and verifies their checksums.
package download

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// CheckOverwrite says why a file cannot be written at a path; nil when it can.
func CheckOverwrite(info fs.FileInfo, path string, force bool) error {
	switch {
	case info == nil:
		return nil
	case !force:
		return fmt.Errorf("file already exists at path: %s (use --force to overwrite)", path)
	case !info.Mode().IsRegular():
		return fmt.Errorf("cannot overwrite non-file: %s", path)
	}
	return nil
}

// VerifyChecksum says when what came is not what the key names.
func VerifyChecksum(key string, sum []byte) error {
	if hex.EncodeToString(sum) != key {
		return clierr.Failed(fmt.Errorf("what came of blob %s is not its content: try again, or ask another node with --host", key))
	}
	return nil
}

// maxParallel is how many files are fetched at once.
const maxParallel = 8

// Dir writes files of an asset below a directory, and nowhere else.
type Dir struct {
	root  *os.Root
	force bool
	from  *client.Client
}

// Open creates dir if necessary. With force, existing files may be overwritten.
func Open(dir string, force bool, from *client.Client) (*Dir, error) {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, fmt.Errorf("cannot make the directory: %w", err)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, fmt.Errorf("cannot write there: %w", err)
	}
	return &Dir{root, force, from}, nil
}

// Close releases the directory.
func (d *Dir) Close() { _ = d.root.Close() }

// Check finds what is in the way before anything is written.
func (d *Dir) Check(paths []string) error {
	for _, path := range paths {
		if !filepath.IsLocal(path) {
			return fmt.Errorf("the asset has the path %q, which would lead out of the directory: nothing was written", path)
		}
		info, err := d.root.Lstat(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("cannot write there: %w", err)
		}
		if err := CheckOverwrite(info, path, d.force); err != nil {
			return err
		}
	}
	return nil
}

// Fetch fetches the files, some at once; done is called for each in the order of the paths. It ends
// at the first failure.
func (d *Dir) Fetch(ctx context.Context, paths []string, entries map[string]client.AssetFile, done func(path string)) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	turn := make(chan struct{}, maxParallel)
	results := make([]chan error, len(paths))
	for i := range paths {
		results[i] = make(chan error, 1)
	}
	wg.Go(func() {
		for i, path := range paths {
			turn <- struct{}{}
			wg.Go(func() {
				results[i] <- d.fetchFile(ctx, path, entries[path].BlobKey)
				<-turn
			})
		}
	})
	for i, path := range paths {
		if err := <-results[i]; err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		done(path)
	}
	return nil
}

// fetchFile fetches a file. It is there only once it is whole.
func (d *Dir) fetchFile(ctx context.Context, path, key string) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	content, err := d.from.OpenBlob(ctx, key)
	if err != nil {
		return err
	}
	defer content.Close()
	dir := filepath.Dir(path)
	if err := d.root.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	part := filepath.Join(dir, ".coflux-"+rand.Text())
	to, err := d.root.OpenFile(part, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o666)
	if err != nil {
		return err
	}
	defer d.root.Remove(part) // already renamed on success
	sum := sha256.New()
	_, err = io.Copy(io.MultiWriter(to, sum), content)
	if err = errors.Join(err, to.Close()); err == nil {
		err = VerifyChecksum(key, sum.Sum(nil))
	}
	if err != nil {
		return err
	}
	return d.root.Rename(part, path)
}
