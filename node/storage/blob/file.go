package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// NoAdoption is the owner to pass to PutFile for a file that must stay independent of the store.
const NoAdoption = -1

// errMustCopy means that a file cannot be stored without copying its content.
var errMustCopy = errors.New("the file must be copied")

// PutFile is like Put for the whole content of a regular file that is open for reading only. It
// avoids copying and hashing where it can. A large file that is named *.blob, has mode 0400 and
// belongs to the user with the ID owner may become the blob's file, and change its owner.
func (m *Mesh) PutFile(ctx context.Context, f *os.File, owner int) (string, int64, error) {
	info, err := f.Stat()
	if err != nil {
		return "", 0, fmt.Errorf("cannot store a blob: %w", err)
	}
	if info.Size() < largeSize {
		return m.putSmallFile(ctx, f)
	}
	unlock, err := m.storing.lock(ctx, idOf(info, ""))
	if err != nil {
		return "", 0, fmt.Errorf("cannot store a blob: %w", err)
	}
	defer unlock()
	return m.write(ctx, func(ctx context.Context, replicate replicateFunc) (string, int64, error) {
		return m.Local.putFile(ctx, f, info, owner, replicate)
	})
}

// putSmallFile hashes a file first, because many calls may have the same one. If this node has the
// blob, it is not written again, and is sent only to the holders that lack it.
func (m *Mesh) putSmallFile(ctx context.Context, f *os.File) (string, int64, error) {
	key, size, err := copyChecked(ctx, "", io.Discard, fromStart(f))
	if err != nil {
		return "", 0, err
	}
	ctx, done := m.Local.asWriter(ctx)
	defer done()
	if m.Local.Retain(ctx, key) != nil {
		return m.Put(ctx, fromStart(f))
	}
	err = m.replicate(ctx, source{key: key, size: size, existed: true})
	m.Local.claim(ctx, key) // again, because the replication may have taken long
	return key, size, err
}

func fromStart(f *os.File) io.Reader { return io.NewSectionReader(f, 0, maxOffset) }

// putFile stores a large file in the cheapest way that is safe.
func (l *Local) putFile(ctx context.Context, f *os.File, info fs.FileInfo, owner int, replicate replicateFunc) (key string, size int64, err error) {
	path := currentPath(f) // without a path, the file is not adopted
	if key, ok := l.knownKey(info, path); ok && l.Retain(ctx, key) == nil {
		return key, info.Size(), nil
	}
	if l.checkSpace != nil {
		if err := l.checkSpace(true); err != nil {
			return "", 0, fmt.Errorf("cannot store a blob: %w", err)
		}
	}
	offered := isOffered(info, path, owner)
	err = errMustCopy
	if offered {
		key, size, err = l.adopt(ctx, f, owner, replicate)
	}
	if errors.Is(err, errMustCopy) {
		key, size, err = l.putClone(ctx, f, replicate)
	}
	if errors.Is(err, errMustCopy) {
		key, size, err = l.putCopy(ctx, f, info.Size(), replicate)
	}
	if err == nil && offered && size == info.Size() {
		l.hashed.files.Add(idOf(info, path), hashedFile{key: key})
	}
	return key, size, err
}

// isOffered reports whether a task has marked a file as one that it will not change, and that the
// store may adopt.
func isOffered(info fs.FileInfo, path string, owner int) bool {
	st := info.Sys().(*syscall.Stat_t)
	return filepath.Ext(path) == ".blob" && info.Mode() == 0o400 && int(st.Uid) == owner && st.Nlink == 1
}

// knownKey returns the key of a file that is a link to a blob, or that was offered before.
func (l *Local) knownKey(info fs.FileInfo, path string) (key string, ok bool) {
	if known, ok := l.hashed.files.Get(idOf(info, "")); ok {
		_, file := blobPath(known.key)
		if stored, err := l.root.Stat(file); err == nil && os.SameFile(stored, info) {
			return known.key, true
		}
	}
	known, ok := l.hashed.files.Get(idOf(info, path))
	return known.key, ok && path != ""
}

// putCopy stores a copy of f, unless the store already has its content.
func (l *Local) putCopy(ctx context.Context, f *os.File, size int64, replicate replicateFunc) (string, int64, error) {
	if l.hashed.isLikelyStored(f, size) {
		key, size, err := copyHash(ctx, io.Discard, fromStart(f))
		if err == nil && l.Retain(ctx, key) == nil {
			return key, size, nil
		}
	}
	return l.put(ctx, "", l.withSpaceCheck(ctx, fromStart(f), true), replicate)
}
