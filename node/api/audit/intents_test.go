package audit

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// openVolatile returns a log, and a directory with only what it has synced.
func openVolatile(t *testing.T) (l *Log, disk string) {
	l, disk = reopen(t, t.TempDir()), t.TempDir()
	l.submissions.fsync = func(f *os.File) error {
		data, err := os.ReadFile(f.Name())
		return errors.Join(err, os.WriteFile(filepath.Join(disk, filepath.Base(f.Name())), data, 0o600))
	}
	l.intents.fsync = l.submissions.fsync
	t.Cleanup(func() { l.Close() })
	return l, disk
}

// reopen opens a copy of a directory.
func reopen(t *testing.T, dir string) *Log {
	t.Helper()
	copied := t.TempDir()
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	l, err := Open(copied)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func submission(id string) Entry {
	time.Sleep(time.Millisecond)
	return Entry{Time: time.Now().UnixMilli(), Request: "POST /api/submit_workflow", Outcome: Allowed, About: map[string]string{"requestId": id}}
}

func acknowledge(t *testing.T, l *Log, id string, identifiesRun bool) {
	t.Helper()
	if err := l.Finish(l.Begin(Intent{Entry: submission(id)}), submission(id), identifiesRun); err != nil {
		t.Fatal(err)
	}
}

func expectOutcomes(t *testing.T, l *Log, want ...string) {
	t.Helper()
	entries, err := l.Read(Query{Limit: 100})
	var got []string
	for _, e := range entries {
		got = append(got, e.About["requestId"]+" "+e.Outcome)
	}
	if count, _ := l.Count(Query{}); err != nil || !slices.Equal(got, want) || count != len(want) {
		t.Errorf("got %q, a count of %d and %v, want %q", got, count, err, want)
	}
}

func TestIntentsSurvivePowerFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, disk := openVolatile(t)
		acknowledge(t, l, "old", true)
		l.Begin(Intent{Entry: submission("undecided")})
		acknowledge(t, l, "retried", true)
		time.Sleep(2 * syncDelay)
		acknowledge(t, l, "retried", true)
		expectOutcomes(t, l, "old allowed", "retried allowed", "retried allowed")

		restarted := reopen(t, disk)
		dir := filepath.Dir(restarted.intents.base)
		time.Sleep(2 * syncDelay)
		expectOutcomes(t, reopen(t, dir), "old allowed", "undecided unknown", "retried allowed", "retried unknown")
		if err := restarted.Restore([]Entry{restarted.Interrupted()[0].Entry, submission("retried")}); err != nil {
			t.Fatal(err)
		}
		expectOutcomes(t, reopen(t, dir), "old allowed", "undecided unknown", "retried allowed", "retried allowed")

		// Entries that rotation has deleted do not return.
		if err := errors.Join(restarted.Close(), os.Remove(restarted.submissions.name(0))); err != nil {
			t.Fatal(err)
		}
		expectOutcomes(t, reopen(t, dir))
	})
}

func TestEntryIsSyncedIfItsIntentCannotRestoreIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, disk := openVolatile(t)
		acknowledge(t, l, "duplicate", false)
		expectOutcomes(t, reopen(t, disk), "duplicate allowed")
		l.intents.fsync = func(*os.File) error { return errors.New("I/O error") }
		acknowledge(t, l, "new", true)
		expectOutcomes(t, reopen(t, disk), "duplicate allowed", "new allowed")
	})
}
