// Package dircache keeps directory trees that are costly to build, such as Python environments, in a
// directory that outlives a worker. Processes on many machines may share it.
//
// An entry is one uncompressed zip file, named after the inputs of its tree and published by a
// rename. Nothing runs from the cache: a reader extracts a private copy, and verifies the checksums as
// it does. As a result:
//
//   - Correctness needs no locks or clocks, which network file systems do not provide reliably.
//   - Any file may be deleted or truncated at any time, as by a scratch purger. That is a cache miss.
//   - A task that writes into its packages changes only its worker's copy.
//   - A file server sees one sequential read instead of thousands of small ones.
//
// Once the cache is open, its failures are logged, and the caller builds the tree as without one.
package dircache

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/consensus/atomicfile"
	"github.com/hashicorp/go-hclog"
)

// format is part of every entry's name, so that versions of the program can share a directory.
const format = 1

// Cache is a cache directory. A nil Cache is empty, and saves nothing.
type Cache struct {
	dir   string
	scope string
	limit int64 // in bytes
	log   hclog.Logger
}

// Tree is a directory whose content can be cached.
type Tree struct {
	// Kind is a lowercase word for file names and logs. Inputs are all that the content depends on.
	Kind   string
	Inputs []string
	Dir    string
	// AsOwner calls a function with the permissions of the owner of Dir. It may be nil.
	AsOwner func(func() error) error
	// Finish completes the tree before it is saved, and Check verifies a restored one. Both may be nil.
	Finish, Check func() error
	// Replace makes Save overwrite an existing entry. Its readers finish, or have a cache miss.
	Replace bool
}

func (t Tree) asOwner(f func() error) error {
	if t.AsOwner == nil {
		return f()
	}
	return t.AsOwner(f)
}

// Open creates dir if necessary, and refuses it if other users can write to it. Only caches with the
// same scope share entries. Open returns nil if dir is "".
func Open(dir, scope string, log hclog.Logger) (*Cache, error) {
	if dir == "" {
		return nil, nil
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	c := &Cache{dir: dir, scope: scope, limit: maxBytes, log: log.With("cache-dir", dir)}
	if err := c.ensureDir(); err != nil {
		return nil, err
	}
	c.evict(c.limit)
	return c, nil
}

// OpenForUser opens the directory coflux in the user's cache directory. It returns nil if that cannot
// be used safely, as in a read-only home directory or in that of another user.
func OpenForUser(log hclog.Logger) *Cache {
	base, err := os.UserCacheDir()
	if err != nil {
		return nil
	}
	info, err := os.Stat(base)
	if errors.Is(err, fs.ErrNotExist) {
		info, err = os.Stat(filepath.Dir(base))
	}
	if err != nil || !isOwned(info) { // under sudo, root would leave files that the user cannot remove
		return nil
	}
	c, err := Open(filepath.Join(base, "coflux"), "", log)
	if err != nil {
		log.Debug("not using the user's cache directory", "reason", err)
	}
	return c
}

func (c *Cache) ensureDir() error {
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return fmt.Errorf("cannot create the cache directory %s: %w", c.dir, err)
	}
	info, err := os.Stat(c.dir)
	if err == nil && !isPrivate(info) {
		err = fmt.Errorf("other users can write to the cache directory %s, and could make this worker run their code: use a new subdirectory, or run 'chmod go-w' on it if it is yours", c.dir)
	}
	return err
}

func (c *Cache) path(t Tree) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %q %q", format, c.scope, t.Inputs))
	return filepath.Join(c.dir, fmt.Sprintf("coflux-%s-%x%s", t.Kind, sum[:16], entrySuffix))
}

// Restore fills the empty directory of a tree. If it returns false, the directory may have part of
// the content, and the caller must remove it.
func (c *Cache) Restore(ctx context.Context, t Tree) bool {
	if c == nil {
		return false
	}
	file, err := os.Open(c.path(t))
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	if err == nil {
		defer file.Close()
		err = restore(ctx, file, t)
	}
	if err == nil {
		c.log.Info("restored from the cache", "entry", filepath.Base(c.path(t)))
	} else if ctx.Err() == nil && !isFull(err) { // those are no faults of the entry
		c.log.Warn("cannot use an entry of the cache, so it is built again", "entry", filepath.Base(c.path(t)), "error", err)
		_ = os.Remove(c.path(t)) // the cache may be read-only
	}
	return err == nil
}

func restore(ctx context.Context, file *os.File, t Tree) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if !isPrivate(info) { // the owner of a parent can replace the directory after Open
		return errors.New("other users can write to it")
	}
	touch(file.Name())
	return t.asOwner(func() error {
		if err := extract(ctx, file, info, t.Dir); err != nil || t.Check == nil {
			return err
		}
		return t.Check()
	})
}

// Save stores a tree, unless another process has done so or is doing so. It must be called before any
// of the user's code has run in the tree, which could leave secrets or values there.
func (c *Cache) Save(ctx context.Context, t Tree) {
	if c == nil {
		return
	}
	if err := c.save(ctx, t); err != nil && ctx.Err() == nil {
		c.log.Warn("cannot write to the cache, so the next worker repeats this installation", "kind", t.Kind, "error", err)
	}
}

func (c *Cache) save(ctx context.Context, t Tree) error {
	if err := c.ensureDir(); err != nil { // a purger may have removed it
		return err
	}
	release, err := claim(c.path(t) + claimSuffix)
	if errors.Is(err, fs.ErrExist) {
		return nil
	} else if err != nil && !isFull(err) { // an eviction may help
		return err
	}
	defer release()
	if _, err := os.Stat(c.path(t)); err == nil && !t.Replace {
		return nil
	}
	var size int64
	if err := t.asOwner(func() (err error) { size, err = treeSize(t.Dir); return err }); err != nil {
		return err
	}
	if err := c.makeRoom(size); err != nil {
		return err
	}
	if t.Finish != nil {
		if err := t.Finish(); err != nil {
			return err
		}
	}
	err = c.write(ctx, t)
	if isFull(err) { // the free space does not show a quota
		c.evict(0)
		err = c.write(ctx, t)
	}
	return err
}

func (c *Cache) write(ctx context.Context, t Tree) error {
	name := filepath.Base(c.path(t))
	file, err := atomicfile.Create(c.path(t), atomicfile.Options{Prefix: name + partialInfix})
	if err != nil {
		return err
	}
	defer file.Discard()
	if err := t.asOwner(func() error { return archive(ctx, file, name, t.Dir) }); err != nil {
		return err
	}
	return file.Commit()
}

func isFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// touch marks a file as used, for eviction and for purgers. The cache may be read-only.
func touch(path string) { _ = os.Chtimes(path, time.Now(), time.Now()) }
