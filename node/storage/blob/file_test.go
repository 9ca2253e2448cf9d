package blob

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func largeContent(seed byte) []byte { return bytes.Repeat([]byte{seed, 1, 2}, largeSize/2) }

// offer writes a file as a task does.
func offer(t *testing.T, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "value.blob")
	must(t, os.WriteFile(path, content, 0o400))
	return path
}

// openLink opens a file through a new symbolic link.
func openLink(t *testing.T, path string) *os.File {
	t.Helper()
	link := filepath.Join(t.TempDir(), "link")
	must(t, os.Symlink(path, link))
	f, err := os.Open(link)
	must(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

func stat(t *testing.T, path string) os.FileInfo {
	t.Helper()
	info, err := os.Stat(path)
	must(t, err)
	return info
}

// putFile stores a file, checks that its key is that of content, and returns the blob's path.
func putFile(t *testing.T, m *Mesh, path string, owner int, content []byte) string {
	t.Helper()
	key, size, err := m.PutFile(t.Context(), openLink(t, path), owner)
	if err != nil || key != KeyOf(content) || size != int64(len(content)) {
		t.Fatalf("PutFile = %s, %d, %v", key, size, err)
	}
	if left, err := os.ReadDir(filepath.Join(m.Local.dir, tmpDir)); err != nil || len(left) > 0 {
		t.Errorf("temporary files: %v, %v", left, err)
	}
	stored, err := m.Path(t.Context(), key)
	must(t, err)
	if got, err := os.ReadFile(stored); err != nil || !bytes.Equal(got, content) {
		t.Errorf("the blob has other content: %v", err)
	}
	return stored
}

// openWritable opens a read-only file for writing, and leaves its mode unchanged.
func openWritable(t *testing.T, path string) *os.File {
	must(t, os.Chmod(path, 0o600))
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, errors.Join(err, os.Chmod(path, 0o400)))
	t.Cleanup(func() { f.Close() })
	return f
}

func TestDoubtfulFileIsCopied(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(t *testing.T, path *string, owner *int){
		"writable mode":       func(t *testing.T, path *string, _ *int) { must(t, os.Chmod(*path, 0o600)) },
		"writable descriptor": func(t *testing.T, path *string, _ *int) { openWritable(t, *path) },
		"writable mapping": func(t *testing.T, path *string, _ *int) {
			f := openWritable(t, *path)
			mapping, err := unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_WRITE, unix.MAP_SHARED)
			must(t, errors.Join(err, f.Close()))
			t.Cleanup(func() { must(t, unix.Munmap(mapping)) })
		},
		"second link": func(t *testing.T, path *string, _ *int) { must(t, os.Link(*path, *path+"2")) },
		"other name":  func(t *testing.T, path *string, _ *int) { must(t, os.Rename(*path, *path+"2")); *path += "2" },
		"other owner": func(_ *testing.T, _ *string, owner *int) { *owner++ },
		"asset":       func(_ *testing.T, _ *string, owner *int) { *owner = NoAdoption },
	} {
		t.Run(name, func(t *testing.T) {
			content := largeContent(0)
			path, owner := offer(t, content), os.Geteuid()
			prepare(t, &path, &owner)
			before := stat(t, path)
			stored := putFile(t, newMesh(t, 1).store("n0"), path, owner, content)
			if os.SameFile(stat(t, stored), before) || stat(t, path).Mode() != before.Mode() {
				t.Error("the file was adopted or changed")
			}
		})
	}
}

func TestKnownFileIsStoredAgainAfterAChange(t *testing.T) {
	t.Parallel()
	m, content, owner := newMesh(t, 1).store("n0"), largeContent(0), os.Geteuid()
	path := offer(t, content)
	must(t, os.Remove(putFile(t, m, path, owner, content)))
	putFile(t, m, path, owner, content)

	content[1000]++ // outside the sample
	f := openWritable(t, path)
	_, err := f.Write(content)
	must(t, errors.Join(err, f.Close(), os.Chtimes(path, time.Time{}, time.Unix(1, 0))))
	putFile(t, m, path, owner, content)
}

func TestFullDiskRefusesAnOfferedFile(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 1).store("n0")
	m.Local.checkSpace = func(bool) error { return ErrFull }
	if _, _, err := m.PutFile(t.Context(), openLink(t, offer(t, largeContent(0))), os.Geteuid()); !errors.Is(err, ErrFull) {
		t.Errorf("PutFile: %v", err)
	}
}

func TestConcurrentPutsOfAFileTransferItOnce(t *testing.T) {
	t.Parallel()
	nodes := newMesh(t, 3)
	m, path := nodes.store("n0"), offer(t, largeContent(0))
	var wg sync.WaitGroup
	for range 8 {
		f := openLink(t, path)
		wg.Go(func() {
			if _, _, err := m.PutFile(t.Context(), f, os.Geteuid()); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if puts := nodes.puts.Load(); puts != 2 {
		t.Errorf("%d transfers, want 2", puts)
	}
}

// A small file that is stored again is sent only to the holder that has lost it.
func TestRepeatedSmallFileIsNotSentAgain(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3)
	store, content := m.store("n0"), []byte("an argument of many calls")
	first := stat(t, putFile(t, store, offer(t, content), NoAdoption, content))
	_, file := blobPath(KeyOf(content))
	must(t, m.stores["n1"].root.Remove(file))
	m.puts.Store(0)
	for range 3 {
		if !os.SameFile(first, stat(t, putFile(t, store, offer(t, content), NoAdoption, content))) {
			t.Error("the blob was written again")
		}
	}
	if puts, holders := m.puts.Load(), m.nodesWith(KeyOf(content)); puts != 1 || len(holders) != 3 {
		t.Errorf("the blob was sent %d times, and is on %v", puts, holders)
	}
}
