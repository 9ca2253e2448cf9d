// Package download writes blobs to files under a directory, and verifies their checksums.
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
	"runtime"
	"sync"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/output"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// CheckOverwrite returns an error if a file may not be written at path.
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

// VerifyChecksum returns an error if sum does not match the blob's key.
func VerifyChecksum(key string, sum []byte) error {
	if hex.EncodeToString(sum) != key {
		return clierr.Failed(fmt.Errorf("checksum mismatch for blob %s: try again, or use another node with --host", key))
	}
	return nil
}

// maxParallel is the maximum number of files that are fetched concurrently.
const maxParallel = 8

// Dir writes the files of an asset under a directory, and never outside it.
type Dir struct {
	root  *os.Root
	force bool
	api   *client.Client
}

// Open creates dir if necessary. With force, existing files may be overwritten.
func Open(dir string, force bool, api *client.Client) (*Dir, error) {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, fmt.Errorf("cannot create the directory: %w", err)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, fmt.Errorf("cannot write to the directory: %w", err)
	}
	return &Dir{root, force, api}, nil
}

// Close releases the directory.
func (d *Dir) Close() { _ = d.root.Close() }

// Check verifies that all paths can be written, before anything is written.
func (d *Dir) Check(paths []string) error {
	if runtime.GOOS == "windows" {
		if err := checkWindowsNames(paths); err != nil {
			return err
		}
	}
	for _, path := range paths {
		if !filepath.IsLocal(path) {
			return fmt.Errorf("the asset contains the path %q, which would escape the directory: nothing was written", path)
		}
		info, err := d.root.Lstat(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("cannot write to the directory: %w", err)
		}
		if err := CheckOverwrite(info, path, d.force); err != nil {
			return err
		}
	}
	return nil
}

// Fetch downloads the files concurrently, and calls done for each in the order of paths. It stops
// at the first failure.
func (d *Dir) Fetch(ctx context.Context, paths []string, entries map[string]client.AssetFile, done func(path string)) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	sem := make(chan struct{}, maxParallel)
	results := make([]chan error, len(paths))
	for i := range paths {
		results[i] = make(chan error, 1)
	}
	wg.Go(func() {
		for i, path := range paths {
			sem <- struct{}{}
			wg.Go(func() {
				results[i] <- d.fetchFile(ctx, path, entries[path].BlobKey)
				<-sem
			})
		}
	})
	for i, path := range paths {
		if err := <-results[i]; errors.As(err, new(*fs.PathError)) {
			return &output.Error{Name: filepath.Join(d.root.Name(), path), Err: err}
		} else if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		done(path)
	}
	return nil
}

// fetchFile downloads a file, which appears only once it is complete.
func (d *Dir) fetchFile(ctx context.Context, path, key string) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	content, err := d.api.OpenBlob(ctx, key)
	if err != nil {
		return err
	}
	defer content.Close()
	dir := filepath.Dir(path)
	if err := d.root.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	tmpPath := filepath.Join(dir, ".coflux-"+rand.Text())
	tmp, err := d.root.OpenFile(tmpPath, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o666)
	if err != nil {
		return err
	}
	defer d.root.Remove(tmpPath) // already renamed on success
	sum := sha256.New()
	_, err = io.Copy(io.MultiWriter(tmp, sum), content)
	if err = errors.Join(err, tmp.Close()); err == nil {
		err = VerifyChecksum(key, sum.Sum(nil))
	}
	if err != nil {
		return err
	}
	return d.root.Rename(tmpPath, path)
}
