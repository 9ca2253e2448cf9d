package workdir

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
	for _, name := range []string{"coflux-kind-dead", unlockedTempPrefix + "dead", unlockedTempPrefix + "recent", "unrelated"} {
		if err := os.MkdirAll(filepath.Join(tmp, name, "scratch"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	hourAgo := time.Now().Add(-time.Hour)
	if err := os.Chtimes(filepath.Join(tmp, unlockedTempPrefix+"dead"), hourAgo, hourAgo); err != nil {
		t.Fatal(err)
	}
	created, err := NewTempDir("kind")
	if err != nil {
		t.Fatal(err)
	}
	defer created.Remove()
	var remaining []string
	entries, err := os.ReadDir(tmp)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		remaining = append(remaining, e.Name())
	}
	want := []string{filepath.Base(live.Path), filepath.Base(created.Path), unlockedTempPrefix + "recent", "unrelated"}
	slices.Sort(want)
	if !slices.Equal(remaining, want) {
		t.Errorf("remaining entries = %v, want %v", remaining, want)
	}
}
