//go:build !portable

package blob

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// descriptorPath returns a path that leads to f, even if a task replaces the file at its name.
func descriptorPath(f *os.File) string { return "/proc/self/fd/" + strconv.Itoa(int(f.Fd())) }

// adopt stores an offered file by linking it into the store. It returns errMustCopy unless it can
// prove that the task cannot write the file.
func (l *Local) adopt(ctx context.Context, f *os.File, owner int, replicate replicateFunc) (string, int64, error) {
	p := &pending{l: l, name: tempName(), f: f}
	if !hasReliableFileLeases(f) || l.link(f, p.name) != nil {
		return "", 0, errMustCopy
	}
	defer l.root.Remove(p.name)
	// The kernel grants a read lease only if there is no writable descriptor or mapping, and revokes
	// it when a process opens the file for writing. Go ignores the SIGIO that announces this.
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK); err != nil {
		return "", 0, errMustCopy
	}
	defer unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	mode := fs.FileMode(0o400)
	if owner != os.Geteuid() {
		mode = 0o444 // the task still reads it, and both directories are private
		// The first Chmod keeps the file readable throughout. The second undoes any change that the
		// task made while it was still the owner.
		if f.Chmod(mode) != nil || f.Chown(os.Geteuid(), os.Getegid()) != nil || f.Chmod(mode) != nil {
			return "", 0, errMustCopy
		}
	}
	return p.hashAndCommit(ctx, func() bool { return isSealed(f, mode) }, replicate)
}

// isSealed reports whether f still has its read lease and its mode, and no links other than the
// task's and the store's.
func isSealed(f *os.File, mode fs.FileMode) bool {
	info, err := f.Stat()
	if err != nil || info.Mode() != mode || info.Sys().(*syscall.Stat_t).Nlink > 2 {
		return false
	}
	lease, err := unix.FcntlInt(f.Fd(), unix.F_GETLEASE, 0)
	return err == nil && lease == unix.F_RDLCK
}

// link creates a hard link to f in the store.
func (l *Local) link(f *os.File, name string) error {
	dir, err := l.root.Open(filepath.Dir(name))
	if err != nil {
		return err
	}
	defer dir.Close()
	return unix.Linkat(unix.AT_FDCWD, descriptorPath(f), int(dir.Fd()), filepath.Base(name), unix.AT_SYMLINK_FOLLOW)
}

const zfsSuperMagic = 0x2fc12fc1

// hasReliableFileLeases reports whether a read lease on f excludes all writers. On stacked and
// network file systems, such as overlayfs, a writer may hold only the underlying file.
func hasReliableFileLeases(f *os.File) bool {
	var st unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &st) != nil {
		return false
	}
	switch uint32(st.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, unix.TMPFS_MAGIC, zfsSuperMagic:
		return true
	}
	return false
}

// currentPath returns the path of f, or "" if it is unknown.
func currentPath(f *os.File) string {
	path, _ := os.Readlink(descriptorPath(f))
	return path
}

// putClone stores a reflink of f, which later writes to f do not affect.
func (l *Local) putClone(ctx context.Context, f *os.File, replicate replicateFunc) (string, int64, error) {
	p, err := l.createPending()
	if err != nil {
		return "", 0, err
	}
	defer p.close()
	if unix.IoctlFileClone(int(p.f.Fd()), int(f.Fd())) != nil {
		return "", 0, errMustCopy
	}
	return p.hashAndCommit(ctx, func() bool { return true }, replicate)
}

// hashAndCommit stores a file that already has all its content, and writes it to disk while hashing
// it. It returns errMustCopy unless isUnchanged returns true after hashing.
func (p *pending) hashAndCommit(ctx context.Context, isUnchanged func() bool, replicate replicateFunc) (string, int64, error) {
	info, err := p.f.Stat()
	if err != nil {
		return "", 0, fmt.Errorf("cannot store a blob: %w", err)
	}
	var writeback sync.WaitGroup
	defer writeback.Wait()
	if !p.l.hashed.isLikelyStored(p.f, info.Size()) {
		writeback.Go(func() { p.startWriteback(info.Size()) })
	}
	key, size, err := copyHash(ctx, io.Discard, fromStart(p.f))
	if err != nil {
		return "", 0, fmt.Errorf("cannot store a blob: %w", err)
	}
	if !isUnchanged() {
		return "", 0, errMustCopy
	}
	p.publish(size, true)
	replicate(key, p)
	return key, size, p.commit(ctx, key, info)
}

// startWriteback starts writing the first size bytes to disk. It blocks while the disk's queue is
// full.
func (p *pending) startWriteback(size int64) {
	_ = unix.SyncFileRange(int(p.f.Fd()), p.flushed, size-p.flushed, unix.SYNC_FILE_RANGE_WRITE) // commit reports errors
	p.flushed = size
}
