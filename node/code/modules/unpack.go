package modules

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/disk"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/dircache"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// fetchAndImport fetches a bundle, unpacks it, and imports its modules in Python.
func (l *loader) fetchAndImport(ctx context.Context, name string, code apitype.DeploymentCode, base interpreter.Probe) (discovery protocol.Discovery, size int64, err error) {
	if err := l.startPool(ctx); err != nil {
		return discovery, 0, err
	}
	python, err := l.environment(ctx, code.Environment, base)
	if err != nil {
		return discovery, 0, err
	}
	dir := filepath.Join(l.codeDir(), name)
	// Other users of the machine cannot list the parent, so they cannot find the directory without
	// knowing its name.
	if err := errors.Join(l.Disk.CheckSpace(true), os.RemoveAll(dir), os.MkdirAll(l.codeDir(), 0o711)); err != nil {
		return discovery, 0, fmt.Errorf("cannot unpack the bundle: %w", err)
	}
	if size, err = l.installBundle(ctx, code.Bundle, dir); err != nil {
		return discovery, 0, err
	}
	discovery, err = l.Pool.Catalog.Load(ctx, pyexec.Code{Name: name, Dir: dir, Path: bundle.SearchPath(dir), Python: python, Modules: code.Imports})
	if err != nil {
		_ = os.RemoveAll(dir) // the next attempt removes it too
	}
	return discovery, size, l.relativeToProject(name, err)
}

// installBundle creates dir with the files of a bundle. It returns the bundle's size, or 0 if they
// were cached.
func (l *loader) installBundle(ctx context.Context, key, dir string) (size int64, err error) {
	cache, tree := l.Pool.Cache(), dircache.Tree{Kind: "code", Inputs: []string{key}, Dir: dir}
	if cache != nil && os.Mkdir(dir, 0o700) == nil && cache.Restore(ctx, tree) {
		return 0, os.Chmod(dir, 0o755)
	}
	if err := os.RemoveAll(dir); err != nil {
		return 0, fmt.Errorf("cannot unpack the bundle: %w", err)
	}
	content, size, err := l.Blobs.Open(ctx, key)
	if err != nil {
		return 0, fmt.Errorf("cannot read the bundle: %w", err)
	}
	defer content.Close()
	if err := unpack(ctx, l.Disk, content, dir); err != nil {
		return 0, fmt.Errorf("cannot unpack the bundle: %w", err)
	}
	cache.Save(ctx, tree)
	return size, nil
}

// relativeToProject removes the directory of deployed code from the file names in an import error.
func (l *loader) relativeToProject(name string, err error) error {
	var importErr *pyexec.ImportError
	if dir := filepath.Join(l.codeDir(), name); errors.As(err, &importErr) {
		importErr.Reason = strings.ReplaceAll(importErr.Reason, dir+"/", "")
		importErr.Traceback = strings.ReplaceAll(importErr.Traceback, dir+"/", "")
	}
	return err
}

// environment builds the Python environment that code requires and returns its interpreter, or ""
// if the code requires none.
func (l *loader) environment(ctx context.Context, spec []byte, base interpreter.Probe) (python string, err error) {
	if spec == nil {
		return "", nil
	}
	l.envMu.Lock()
	defer l.envMu.Unlock()
	ctx, done := l.Disk.CancelWhenFull(ctx)
	defer done()
	python, err = environment.Prepare(ctx, base, Installer(l.Pool), spec, l.environmentsDir(), l.fetchBlob, l.Pool.Cache())
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, blob.ErrFull) {
		err = cause
	}
	return python, err
}

// fetchBlob writes a blob to a new file.
func (l *loader) fetchBlob(ctx context.Context, key, path string) error {
	content, _, err := l.Blobs.Open(ctx, key)
	if err != nil {
		return err
	}
	defer content.Close()
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	return errors.Join(err, file.Close())
}

// sweep removes the Python environments that no code uses.
func (l *loader) sweep() {
	if !l.envMu.TryLock() {
		return // the next sweep will remove them
	}
	defer l.envMu.Unlock()
	bases := slices.Clone(l.interpreters())
	l.mu.Lock()
	used := slices.Clone(l.spare)
	for _, code := range l.needs.currentOnDemand {
		if code.Environment != nil {
			used = append(used, code.Environment)
		}
	}
	for _, c := range l.codes {
		if c.environment != nil {
			used, bases = append(used, c.environment), append(bases, c.base) // it may have been upgraded since
		}
	}
	l.mu.Unlock()
	if err := environment.Sweep(bases, Installer(l.Pool), used, l.environmentsDir()); err != nil {
		l.Log.Warn("cannot remove unused Python environments", "error", err)
	}
}

func (l *loader) environmentsDir() string {
	return filepath.Join(l.scratch, "environments")
}

// unpack extracts a bundle into a new directory. It stops if the disk fills up, because a small
// bundle may expand to large files.
func unpack(ctx context.Context, d *disk.Disk, content io.Reader, dir string) error {
	ctx, done := d.CancelWhenFull(ctx)
	defer done()
	err := bundle.Unpack(contextReader{ctx, content}, dir)
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = cause
	}
	return err
}

// contextReader is a reader that fails once its context is done.
type contextReader struct {
	ctx context.Context
	src io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if err := context.Cause(r.ctx); err != nil {
		return 0, err
	}
	return r.src.Read(p)
}
