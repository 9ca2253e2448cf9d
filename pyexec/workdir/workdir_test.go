package workdir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// A directory is not reused if something has written to it since it was released.
func TestWorkingDirectoryIsRecheckedBeforeReuse(t *testing.T) {
	t.Parallel()
	w := Pool{Root: t.TempDir()}
	a, err := w.Take("x1")
	if err != nil {
		t.Fatal(err)
	}
	w.Put(a)
	touch(t, filepath.Join(a.Path, "late"))
	b, err := w.Take("x2")
	if err != nil || b.Path == a.Path {
		t.Errorf("%v %v", b, err)
	}
	var dirs []Dir
	for i := range MaxSpareDirs + 3 {
		d, err := w.Take("y" + strings.Repeat("i", i))
		if err != nil {
			t.Fatal(err)
		}
		dirs = append(dirs, d)
	}
	for _, d := range dirs {
		w.Put(d)
	}
	if kept, _ := filepath.Glob(w.Root + "/y*"); len(kept) != MaxSpareDirs {
		t.Errorf("%d spare directories were kept", len(kept))
	}
	w.Drop()
	if kept, _ := os.ReadDir(w.Root); len(kept) != 1 { // x2 is in use
		t.Errorf("remaining directories: %v", kept)
	}
}

// A directory that has been reused is checked only by its timestamps, which must show a new file.
func TestReusedWorkingDirectoryIsChecked(t *testing.T) {
	t.Parallel()
	w := Pool{Root: t.TempDir()}
	take := func(name string) Dir {
		d, err := w.Take(name)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	first := take("x1")
	time.Sleep(2 * kernelTick)
	w.Put(first)
	reused := take("x2")
	if reused.Path != first.Path {
		t.Fatal("a clean directory was not reused")
	}
	touch(t, filepath.Join(reused.Path, "left"))
	w.Put(reused)
	if _, err := os.Lstat(reused.Path); err == nil {
		t.Error("a modified directory was kept")
	}
}

// touch creates an empty file.
func touch(t *testing.T, path string) {
	t.Helper()
	if err := os.WriteFile(path, nil, 0o644); err != nil {
		t.Fatal(err)
	}
}
