package pyexec

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// A process removes the directories left by dead processes of its kind, however old, and no others.
func TestTempDirs(t *testing.T) { // not parallel: it sets TMPDIR
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	live, err := NewTempDir("kind")
	if err != nil {
		t.Fatal(err)
	}
	defer live.Remove()
	for _, name := range []string{"coflux-kind-dead", unlockedTempPrefix + "dead", unlockedTempPrefix + "born", "stranger"} {
		if err := os.MkdirAll(filepath.Join(tmp, name, "scratch"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	long := time.Now().Add(-time.Hour)
	if err := os.Chtimes(filepath.Join(tmp, unlockedTempPrefix+"dead"), long, long); err != nil {
		t.Fatal(err)
	}
	mine, err := NewTempDir("kind")
	if err != nil {
		t.Fatal(err)
	}
	defer mine.Remove()
	var left []string
	entries, err := os.ReadDir(tmp)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		left = append(left, e.Name())
	}
	want := []string{filepath.Base(live.Path), filepath.Base(mine.Path), unlockedTempPrefix + "born", "stranger"}
	slices.Sort(want)
	if !slices.Equal(left, want) {
		t.Errorf("left: %v, want %v", left, want)
	}
}
