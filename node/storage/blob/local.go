package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// Local stores blobs in one directory, as blobs/aa/bb/rest, with writes in progress in blobs/tmp.
// All access is confined to that directory.
type Local struct {
	root       *os.Root
	dir        string
	leases     *leases
	claims     *claims
	checkSpace SpaceCheck
	hashed     hashedFiles
	verifying  locks[string] // by key

	mu         sync.Mutex      // guards syncedDirs, and is held while directories are made durable
	syncedDirs map[string]bool // directories whose entries have been synced to disk
}

var _ Store = (*Local)(nil)

const (
	blobDir = "blobs"
	tmpDir  = blobDir + "/tmp" // cannot collide: the other directories have two-digit names
)

// SpaceCheck returns an error that wraps ErrFull while the disk has no space, in which case nothing
// is written. forLocalUse indicates that the data is for this node's own work: values produced
// here, and copies to be read here. A nil SpaceCheck means that there is always space.
type SpaceCheck func(forLocalUse bool) error

// Open opens the store in dir, creating the directory if necessary, and removes partial writes left
// by a killed process.
func Open(dir string, checkSpace SpaceCheck) (*Local, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return nil, fmt.Errorf("cannot find the blob directory: %w", err)
	}
	if err := os.MkdirAll(abs, 0o700); err != nil {
		return nil, fmt.Errorf("cannot create the blob directory: %w", err)
	}
	root, err := os.OpenRoot(abs)
	if err != nil {
		return nil, fmt.Errorf("cannot open the blob directory: %w", err)
	}
	err = root.RemoveAll(tmpDir)
	for _, d := range []string{blobDir, tmpDir} {
		if err == nil {
			err = root.MkdirAll(d, 0o700)
		}
	}
	if err == nil {
		err = syncDir(root, ".")
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot prepare the blob directory %s: %w", abs, err), root.Close())
	}
	return &Local{root: root, dir: abs, syncedDirs: map[string]bool{}, leases: newLeases(), claims: newClaims(), hashed: newHashedFiles(), checkSpace: checkSpace}, nil
}

// Close releases the directory.
func (l *Local) Close() error { return l.root.Close() }

// blobPath returns the directory and file of a valid key, relative to the root.
func blobPath(key string) (dir, file string) {
	dir = filepath.Join(blobDir, key[:2], key[2:4])
	return dir, filepath.Join(dir, key[4:])
}

// Put stores content, which is on disk when Put returns.
func (l *Local) Put(ctx context.Context, r io.Reader) (string, int64, error) {
	return l.put(ctx, "", l.withSpaceCheck(ctx, r, true), noReplication)
}

// PutKey stores content that must have the given key.
func (l *Local) PutKey(ctx context.Context, key string, r io.Reader) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	_, _, err := l.put(ctx, key, l.withSpaceCheck(ctx, r, false), noReplication)
	return err
}

// putFetched is like PutKey, for content that this node needs to read.
func (l *Local) putFetched(ctx context.Context, key string, r io.Reader) error {
	_, _, err := l.put(ctx, key, l.withSpaceCheck(ctx, r, true), noReplication)
	return err
}

// put stores content, which must have the key want unless that is empty.
func (l *Local) put(ctx context.Context, want string, r io.Reader, replicate replicateFunc) (key string, size int64, err error) {
	if want != "" && l.Retain(ctx, want) == nil {
		defer l.leases.renew(want) // the content may arrive slowly
		return copyChecked(ctx, want, io.Discard, r)
	}
	p, err := l.createPending()
	if err != nil {
		return "", 0, err
	}
	defer p.close()
	if want != "" {
		p.onLarge = func() { replicate(want, p) }
	}
	if key, size, err = copyChecked(ctx, want, p, r); err != nil {
		return "", 0, err
	}
	if size < largeSize {
		return key, size, p.commit(ctx, key, nil)
	}
	p.publish(size, true)
	if want == "" {
		replicate(key, p)
	}
	info, err := p.f.Stat()
	if err != nil {
		return "", 0, fmt.Errorf("cannot store blob %s: %w", key, err)
	}
	return key, size, p.commit(ctx, key, info)
}

// copyChecked is like copyHash, for content that must have the key want unless that is empty.
func copyChecked(ctx context.Context, want string, w io.Writer, r io.Reader) (string, int64, error) {
	key, size, err := copyHash(ctx, w, r)
	if err != nil {
		return "", 0, wrapDiskFull(fmt.Errorf("cannot store a blob: %w", err))
	}
	if want != "" && key != want {
		return "", 0, hashMismatchError(want, key)
	}
	return key, size, nil
}

// Retain leases a blob. It returns nil if the blob is intact and on disk, as it is after Put.
func (l *Local) Retain(ctx context.Context, key string) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	l.claim(ctx, key)
	l.leases.renew(key) // before the check, so that the blob cannot be removed after it
	if err := l.verify(ctx, key); err != nil {
		return err
	}
	dir, _ := blobPath(key)
	return l.syncRename(dir) // the writer that renamed it may not have synced the directory yet
}

// makeDir creates dir so that every element of its path survives a power failure. Each element is
// synced on its first use in this process, because an earlier process may have left it unsynced.
func (l *Local) makeDir(dir string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range []string{filepath.Dir(dir), dir} {
		if l.syncedDirs[d] {
			continue
		}
		if err := l.root.MkdirAll(d, 0o700); err != nil {
			return err
		}
		if err := syncDir(l.root, filepath.Dir(d)); err != nil {
			return err
		}
		l.syncedDirs[d] = true
	}
	return nil
}

// syncRename makes a rename into dir durable.
func (l *Local) syncRename(dir string) error {
	if err := syncDir(l.root, dir); err != nil {
		return fmt.Errorf("cannot sync a blob to disk: %w", err)
	}
	return nil
}

func syncDir(root *os.Root, dir string) error {
	d, err := root.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

func (l *Local) verify(ctx context.Context, key string) error {
	f, _, err := l.open(ctx, key)
	if err != nil {
		return err
	}
	return f.Close()
}

// open opens a blob after verifying the whole file, so that no unverified byte is returned.
func (l *Local) open(ctx context.Context, key string) (*os.File, int64, error) {
	if err := CheckKey(key); err != nil {
		return nil, 0, err
	}
	_, file := blobPath(key)
	f, err := l.root.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, notFound(key)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("cannot open blob %s: %w", key, err)
	}
	info, err := f.Stat()
	if err == nil {
		err = l.verifyFile(ctx, key, f, info)
	}
	if err != nil {
		return nil, 0, errors.Join(fmt.Errorf("cannot read blob %s: %w", key, err), f.Close())
	}
	return f, info.Size(), nil
}

// verifyFile hashes a blob's file, unless it is large and was hashed recently.
func (l *Local) verifyFile(ctx context.Context, key string, f *os.File, info fs.FileInfo) error {
	isLarge := info.Size() >= largeSize
	if isLarge {
		unlock, err := l.verifying.lock(ctx, key)
		if err != nil {
			return err
		}
		defer unlock()
		if l.hashed.isVerified(key, info) {
			return nil
		}
	}
	got, _, err := copyHash(ctx, io.Discard, fromStart(f))
	if err == nil && got != key {
		err = hashMismatchError(key, got)
	}
	if err == nil && isLarge {
		l.hashed.addStored(key, f, info)
	}
	return err
}

// Open verifies a blob and returns its content.
func (l *Local) Open(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	f, size, err := l.open(ctx, key)
	if err != nil {
		return nil, 0, err
	}
	return f, size, nil
}

// maxPeerVerifySize is the size up to which OpenForPeer verifies a blob.
const maxPeerVerifySize = 16 << 20

// OpenForPeer returns a blob's content for another node, which verifies what it receives. A large
// blob is not verified here, because that may take longer than the other node waits for the first
// byte.
func (l *Local) OpenForPeer(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	if err := CheckKey(key); err != nil {
		return nil, 0, err
	}
	_, file := blobPath(key)
	info, err := l.root.Stat(file)
	if err != nil || info.Size() <= maxPeerVerifySize {
		return l.Open(ctx, key)
	}
	f, err := l.root.Open(file)
	if err != nil {
		return l.Open(ctx, key) // Open reports the cause
	}
	return f, info.Size(), nil
}

// Has reports whether a blob exists, without reading it. The content may still turn out to be
// corrupt.
func (l *Local) Has(_ context.Context, key string) (bool, error) {
	if err := CheckKey(key); err != nil {
		return false, err
	}
	_, file := blobPath(key)
	info, err := l.root.Lstat(file)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("cannot stat blob %s: %w", key, err)
	}
	return info.Mode().IsRegular(), nil
}

// Size returns the size of a blob, or 0 if it is not stored.
func (l *Local) Size(key string) int64 {
	if CheckKey(key) != nil {
		return 0
	}
	_, file := blobPath(key)
	info, err := l.root.Lstat(file)
	if err != nil {
		return 0
	}
	return info.Size()
}

// Path verifies a blob and returns the path of its file, for a process that only reads it.
func (l *Local) Path(ctx context.Context, key string) (string, error) {
	if err := l.verify(ctx, key); err != nil {
		return "", err
	}
	_, file := blobPath(key)
	return filepath.Join(l.dir, file), nil
}
