//go:build !portable

package blob

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func requireAdoption(t *testing.T) {
	if !hasReliableFileLeases(openLink(t, t.TempDir())) {
		t.Skip("files are not adopted on this file system")
	}
}

func TestOfferedFileIsAdopted(t *testing.T) {
	t.Parallel()
	requireAdoption(t)
	content, owner := largeContent(0), os.Geteuid()
	path := offer(t, content)
	if stored := putFile(t, newMesh(t, 1).store("n0"), path, owner, content); !os.SameFile(stat(t, stored), stat(t, path)) {
		t.Error("the file was copied")
	}
	if owner != 0 {
		return
	}
	path, owner = offer(t, content), 65534
	must(t, os.Chown(path, owner, owner))
	info := stat(t, putFile(t, newMesh(t, 1).store("n0"), path, owner, content))
	if uid := info.Sys().(*syscall.Stat_t).Uid; !os.SameFile(info, stat(t, path)) || uid != 0 || info.Mode() != 0o444 {
		t.Errorf("another user's file was not taken over: owner %d, mode %v", uid, info.Mode())
	}
}

// hookContext calls a function whenever its error is checked, as it is before each read.
type hookContext struct {
	context.Context
	hook func()
}

func (c hookContext) Err() error { c.hook(); return nil }

func TestFileOpenedForWritingDuringHashingIsNotAdopted(t *testing.T) {
	t.Parallel()
	requireAdoption(t)
	path := offer(t, largeContent(0))
	ctx := hookContext{t.Context(), sync.OnceFunc(func() {
		must(t, os.Chmod(path, 0o600))
		if _, err := unix.Open(path, unix.O_WRONLY|unix.O_NONBLOCK, 0); err != unix.EWOULDBLOCK {
			t.Errorf("opening for writing: %v", err)
		}
		must(t, os.Chmod(path, 0o400))
	})}
	if _, _, err := newTestLocal(t).adopt(ctx, openLink(t, path), os.Geteuid(), noReplication); err != errMustCopy {
		t.Errorf("adopt: %v", err)
	}
}

func TestReflinkIsIndependentOfItsSource(t *testing.T) {
	t.Parallel()
	l, content := newTestLocal(t), largeContent(0)
	f := openWritable(t, offer(t, content))
	key, _, err := l.putClone(t.Context(), f, noReplication)
	if err == errMustCopy {
		t.Skip("this file system has no reflinks; set TMPDIR to a directory on XFS or Btrfs")
	}
	_, writeErr := f.WriteString("changed")
	got, readErr := ReadAll(t.Context(), l, key, maxOffset)
	must(t, errors.Join(err, writeErr, readErr))
	if key != KeyOf(content) || !bytes.Equal(got, content) {
		t.Error("the blob has other content")
	}
}

func TestKnownFileIsLeasedAndReplicatedButNotRead(t *testing.T) {
	t.Parallel()
	nodes, content, owner := newMesh(t, 3), largeContent(0), os.Geteuid()
	m, key := nodes.store("n0"), KeyOf(content)
	first, duplicate, lent := offer(t, content), offer(t, content), filepath.Join(t.TempDir(), "lent")
	stored := putFile(t, m, first, owner, content)
	putFile(t, m, duplicate, owner, content)
	must(t, errors.Join(os.Chmod(stored, 0o444), os.Link(stored, lent)))
	for i, path := range []string{first, duplicate, stored, lent} {
		for _, l := range nodes.stores {
			l.Age(Lease)
		}
		_, err := nodes.stores["n1"].Remove(t.Context(), key)
		must(t, err)
		unreadable, err := os.OpenFile(path, unix.O_PATH, 0)
		must(t, err)
		got, _, err := m.PutFile(t.Context(), unreadable, owner)
		must(t, errors.Join(err, unreadable.Close()))
		if puts := int(nodes.puts.Load()); got != key || puts != 3+i || len(nodes.nodesWith(key)) != 3 {
			t.Errorf("%s: key %s, %d transfers, copies on %v", path, got, puts, nodes.nodesWith(key))
		}
		for name, l := range nodes.stores {
			if !l.leased(key) {
				t.Errorf("%s: no lease on %s", path, name)
			}
		}
	}
}
