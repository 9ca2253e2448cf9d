package audit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestLog(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	l.fileSize = 1000
	add := func(at int64, user, outcome string) {
		t.Helper()
		if err := l.Append(Entry{Time: at, Who: user, Token: "id-" + user, From: "10.0.0.1", Request: "POST /api/x", Outcome: outcome}); err != nil {
			t.Fatal(err)
		}
	}
	read := func(q Query) (times string) {
		t.Helper()
		entries, err := l.Read(q)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			times += fmt.Sprint(e.Time, " ")
		}
		return times
	}
	add(1, "ann", Allowed)
	add(2, "bob", "forbidden")
	add(3, "bob", Allowed)
	for q, want := range map[Query]string{
		{Limit: 9}: "1 2 3 ", {Limit: 2}: "2 3 ", {Since: 3, Limit: 9}: "3 ", {Who: "Ann", Limit: 9}: "1 ", {Who: "id-bob", Limit: 9}: "2 3 ",
	} {
		if got := read(q); got != want {
			t.Errorf("%+v: %s", q, got)
		}
	}

	// A flood of submissions, accepted or not, evicts nothing else.
	for i := range 400 {
		if err := l.Append(Entry{Who: "shop", Request: []string{"POST /api/submit_workflow", "POST /api/cancel_execution"}[i/200], Outcome: []string{Allowed, outcomeOverloaded}[i%2]}); err != nil {
			t.Fatal(err)
		}
	}
	if others, flood := read(Query{NoRuns: true, Limit: 9}), read(Query{Who: "shop", Limit: 2}); others != "1 2 3 " || flood != "0 0 " {
		t.Errorf("after a flood of submissions: %s and %s", others, flood)
	}

	// A flood of refusals does not evict any recorded change, and occupies at most two files.
	for i := range 100 {
		add(int64(10+i), "eve", "unauthorized")
	}
	if got := read(Query{Who: "ann", Limit: 9}); got != "1 " {
		t.Errorf("the change was evicted: got %s", got)
	}
	files, _ := filepath.Glob(filepath.Join(dir, "refused*"))
	for _, file := range files {
		if info, err := os.Stat(file); err != nil || info.Size() > l.fileSize || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v %v", file, info, err)
		}
	}
	if len(files) != 2 {
		t.Errorf("got files %v, want 2", files)
	}

	// A truncated line is not joined with the next one.
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(filepath.Join(dir, "changes.jsonl"), os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteString(`{"time":4,"wh`)
	}
	if err != nil {
		t.Fatal(err)
	}
	f.Close()
	if l, err = Open(dir); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	add(5, "ann", Allowed)
	if got := read(Query{Who: "ann", Limit: 9}); got != "1 5 " {
		t.Errorf("after the truncated line: %s", got)
	}
}

// A change is synced before Append returns, even across rotations. A flood of refusals shares one
// deferred sync, whose failure is reported.
func TestSync(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, err := Open(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		var mu sync.Mutex
		var syncs int
		var failure error
		onDisk := map[int64]bool{} // keyed by entry time
		l.allowed.fsync = func(f *os.File) error {
			mu.Lock()
			defer mu.Unlock()
			syncs++
			if _, err := f.Seek(0, 0); err != nil {
				return err
			}
			for _, e := range readFile(f, Query{Limit: 1000}) {
				onDisk[e.Time] = true
			}
			return failure
		}
		l.refused.fsync = l.allowed.fsync
		refuse := func(at int64) error { return l.Append(Entry{Time: at, Outcome: "unauthorized"}) }
		wait := func() {
			time.Sleep(syncDelay)
			synctest.Wait()
		}

		for at := range int64(500) {
			if err := refuse(at); err != nil {
				t.Fatal(err)
			}
		}
		if wait(); syncs != 1 || len(onDisk) != 500 {
			t.Errorf("%d syncs stored %d of 500 refusals, want 1 sync for all", syncs, len(onDisk))
		}
		failure = errors.New("I/O error")
		if err := refuse(500); err != nil {
			t.Fatal(err)
		}
		wait()
		if refusal, change := refuse(501), l.Append(Entry{Outcome: Allowed}); !errors.Is(refusal, failure) || !errors.Is(change, failure) {
			t.Errorf("with a failing disk, appending a refusal returned %v and appending a change returned %v", refusal, change)
		}

		failure, l.fileSize = nil, 1000
		for at := int64(1000); at < 1100; at++ {
			if err := l.Append(Entry{Time: at, Outcome: Allowed}); err != nil || !onDisk[at] {
				t.Fatalf("change %d is not on disk: %v", at, err)
			}
		}
	})
}

// BenchmarkRead queries a full log for the latest requests of all users, and of a user who made
// none.
func BenchmarkRead(b *testing.B) {
	l, err := Open(b.TempDir())
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	l.submissions.fsync = func(*os.File) error { return nil }
	for i := range 300_000 {
		e := Entry{Time: int64(i), Who: "ann", Token: "T1", From: "10.0.0.1", Request: "POST /api/submit_workflow", Outcome: Allowed, About: map[string]string{"runId": "R1", "workspaceId": "W1"}}
		if err := l.Append(e); err != nil {
			b.Fatal(err)
		}
	}
	for _, user := range []string{"", "bob"} {
		b.Run("who="+user, func(b *testing.B) {
			for b.Loop() {
				if _, err := l.Read(Query{Who: user, Limit: 100}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
