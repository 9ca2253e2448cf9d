package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func listDir(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	must(t, err)
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

func checkContent(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("content = %q, %v; want %q", got, err, want)
	}
}

func checkNoLeftovers(t *testing.T, path string) {
	t.Helper()
	if got, want := listDir(t, filepath.Dir(path)), []string{filepath.Base(path)}; !slices.Equal(got, want) {
		t.Errorf("directory contains %q, want %q", got, want)
	}
}

func TestWriteReplacesFile(t *testing.T) {
	t.Parallel()
	for _, mode := range []SyncMode{SyncNone, SyncContent, SyncAll} {
		path := filepath.Join(t.TempDir(), "file")
		for _, content := range []string{"a long first version", "second", ""} {
			must(t, Write(path, []byte(content), Options{Sync: mode}))
			checkContent(t, path, content)
			checkNoLeftovers(t, path)
		}
	}
}

func TestWriteErrors(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "dir")
	if err := Write(filepath.Join(path, "file"), nil, Options{}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Write in a missing directory = %v, want fs.ErrNotExist", err)
	}
	if err := SyncDir(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("SyncDir of a missing directory = %v, want fs.ErrNotExist", err)
	}
	must(t, os.Mkdir(path, 0o700))
	if err := Write(path, nil, Options{}); err == nil {
		t.Error("Write replaced a directory")
	}
	checkNoLeftovers(t, path)
}

func TestWriteNewKeepsExistingFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "file")
	must(t, WriteNew(path, []byte("first"), Options{}))
	if err := WriteNew(path, []byte("second"), Options{}); !errors.Is(err, fs.ErrExist) {
		t.Errorf("second WriteNew = %v, want fs.ErrExist", err)
	}
	checkContent(t, path, "first")
	checkNoLeftovers(t, path)
}

func TestContentAppearsOnCommit(t *testing.T) {
	t.Parallel()
	for want, commit := range map[string]bool{"old": false, "new": true} {
		path := filepath.Join(t.TempDir(), "file")
		must(t, Write(path, []byte("old"), Options{}))
		f, err := Create(path, Options{})
		must(t, err)
		_, err = io.Copy(f, io.LimitReader(strings.NewReader("newer"), 3))
		must(t, err)
		checkContent(t, path, "old")
		if commit {
			must(t, f.Commit())
		}
		f.Discard()
		checkContent(t, path, want)
		checkNoLeftovers(t, path)
	}
}

func TestRemoveUnfinished(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, prefix := range []string{"", ".other-"} {
		f, err := Create(filepath.Join(dir, "file"), Options{Prefix: prefix})
		must(t, err)
		defer f.Discard()
	}
	RemoveUnfinished(dir)
	if got := listDir(t, dir); len(got) != 1 || !strings.HasPrefix(got[0], ".other-") {
		t.Errorf("directory contains %q, want only the file with the prefix .other-", got)
	}
}
