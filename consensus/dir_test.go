package consensus

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
)

func checkRefused(t *testing.T, path string, parts ...string) {
	t.Helper()
	d, err := OpenDir(path)
	if err == nil {
		d.Close()
		t.Fatal("OpenDir succeeded, want an error")
	}
	for _, part := range parts {
		if !strings.Contains(err.Error(), part) {
			t.Fatalf("the error does not contain %q: %v", part, err)
		}
	}
}

func mustOpenDir(t *testing.T, path string) *Dir {
	t.Helper()
	d, err := OpenDir(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	return d
}

func TestNodeIDPersistsAndBootIDChanges(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "data")
	d := mustOpenDir(t, path)
	first := d.Identity()
	d.Close()
	second := mustOpenDir(t, path).Identity()
	if first.NodeID != second.NodeID || first.Boot == second.Boot || first.NodeID == "" {
		t.Fatalf("identity before reopening: %+v, after: %+v", first, second)
	}
}

func TestDirIsLocked(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	mustOpenDir(t, path)
	checkRefused(t, path, "in use by another process", "--data-dir")
}

func TestForeignDirIsRefused(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	if err := os.WriteFile(filepath.Join(path, "thesis.tex"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	checkRefused(t, path, "thesis.tex", "choose an empty directory")
}

func TestDamagedLineageIsReported(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "data")
	mustOpenDir(t, path).Close()
	flipBit(t, filepath.Join(path, "lineage"), "")
	_, err := OpenDir(path)
	checkDamage(t, err)
}

func TestCloneIsRefusedAndMoveIsNot(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	a, b := filepath.Join(root, "a"), filepath.Join(root, "b")
	d := mustOpenDir(t, a)
	id := d.Identity().NodeID
	d.Close()
	if out, err := exec.Command("cp", "-r", a, b).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	checkRefused(t, b, "is a copy of", a)
	if err := os.Rename(a, filepath.Join(root, "c")); err != nil {
		t.Fatal(err)
	}
	if got := mustOpenDir(t, filepath.Join(root, "c")).Identity().NodeID; got != id {
		t.Fatalf("a moved directory changed its ID from %s to %s", id, got)
	}
}

func TestRemovedNodeCannotRestart(t *testing.T) {
	t.Parallel()
	path := dirWithEntries(t, 3)
	d := mustOpenDir(t, path)
	if err := d.update(func(l *lineage) { l.Removed = true }); err != nil {
		t.Fatal(err)
	}
	old := d.Identity().NodeID
	d.Close()
	checkRefused(t, path, old, "was removed", "--join")
	if err := os.Rename(filepath.Join(path, "raft"), filepath.Join(path, "raft.old")); err != nil {
		t.Fatal(err)
	}
	if got := mustOpenDir(t, path).Identity().NodeID; got == old {
		t.Fatal("the removed ID was reused")
	}
}

// A process that died while creating its first log had no data to lose, so the log is recreated.
func TestIncompleteFirstLogIsRecreated(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "data")
	mustOpenDir(t, path).Close()
	if err := os.WriteFile(filepath.Join(path, "raft", ".new-log"), []byte("half a page"), 0o600); err != nil {
		t.Fatal(err)
	}
	mustOpenDisk(t, path, nil).stop()
}

func TestBootIDsIncreaseRegardlessOfClock(t *testing.T) {
	path := t.TempDir()
	d, err := OpenDir(path)
	if err != nil {
		t.Fatal(err)
	}
	futureBoot := ulid.MustNew(ulid.Timestamp(time.Now().Add(time.Hour)), rand.Reader).String()
	if err := d.update(func(l *lineage) { l.Boot = futureBoot }); err != nil {
		t.Fatal(err)
	}
	d.Close()
	reopened, err := OpenDir(path)
	if err != nil {
		t.Fatal(err)
	}
	defer reopened.Close()
	if boot := reopened.Identity().Boot; boot <= futureBoot {
		t.Errorf("boot %s is not greater than %s", boot, futureBoot)
	}
}

// A process that is killed while replacing a file leaves the new file incomplete.
func TestIncompleteFilesAreRemoved(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	leftover := filepath.Join(dir, ".new-123")
	if err := os.WriteFile(leftover, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	d, err := OpenDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if _, err := os.Stat(leftover); !isNotExist(err) {
		t.Errorf("the file still exists: %v", err)
	}
}
