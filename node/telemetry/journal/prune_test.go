package journal

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// A segment is dropped as a whole, and only if its runs have been deleted, it is old enough, and it
// is no longer being written. Cursors stay valid after segments are dropped and after a restart.
func TestPruneDropsUnneededSegments(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	shard := shardIndex("old")
	neighbor := "" // another run in the same shard
	for i := 0; neighbor == ""; i++ {
		if run := fmt.Sprint("n", i); shardIndex(run) == shard {
			neighbor = run
		}
	}
	write := func(runs ...string) { // writes one segment
		j := open(t, dir, Options{})
		for _, run := range runs {
			mustAppend(t, j, line(run, "e", 1, "run "+run))
		}
		j.Stop()
	}
	write("old")
	write("old", neighbor)
	write("old", "old")
	j := open(t, dir, Options{})
	mustAppend(t, j, line("old", "e", 2, "active segment"))
	first, err := j.Query(t.Context(), Query{RunID: "old", Limit: 1})
	must(t, err)

	isDeleted := func(run string) bool { return run == "old" }
	if n, err := j.Prune(time.Now().Add(-time.Hour), isDeleted); n != 0 || err != nil {
		t.Fatalf("recent segments: %d dropped, %v", n, err)
	}
	later := time.Now().Add(time.Minute)
	if n, err := j.Prune(later, func(string) bool { return false }); n != 0 || err != nil {
		t.Fatalf("needed segments: %d dropped, %v", n, err)
	}
	before := j.Stats()
	n, err := j.Prune(later, isDeleted)
	if n != 2 || err != nil {
		t.Fatalf("%d dropped, %v", n, err)
	}
	if s := j.Stats(); s.Bytes >= before.Bytes || s.DroppedSegments != 2 {
		t.Errorf("stats are %+v, were %+v", s, before)
	}
	if got := texts(readAll(t, j, Query{RunID: neighbor})); len(got) != 1 {
		t.Errorf("got entries %q for the neighbor run, want one", got)
	}
	if got := texts(readAll(t, j, Query{RunID: "old", After: first.Cursor})); strings.Join(got, ",") != "run old,active segment" {
		t.Errorf("after the cursor: %q", got)
	}
}

// The newest segment number is kept. Otherwise the next process would reuse it, and cursors would
// be wrong.
func TestPruneKeepsNewestSegmentNumber(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	j := open(t, dir, Options{})
	mustAppend(t, j, line("r", "e", 1, "x"))
	p, err := j.Query(t.Context(), Query{RunID: "r"})
	must(t, err)
	j.Stop()
	j = open(t, dir, Options{})
	if n, err := j.Prune(time.Now().Add(time.Minute), func(string) bool { return true }); n != 0 || err != nil {
		t.Fatalf("%d dropped, %v", n, err)
	}
	j.Stop()
	j = open(t, dir, Options{})
	mustAppend(t, j, line("r", "e", 2, "y"))
	if got := texts(readAll(t, j, Query{RunID: "r", After: p.Cursor})); len(got) != 1 || got[0] != "y" {
		t.Errorf("after the cursor: %q", got)
	}
}

// A corrupt record cannot be read and is skipped. A file that cannot be read is kept.
func TestPruneSkipsDamagedRecords(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file, content, ends := fill(t, dir, 3)
	content[ends[0]+headerLen+5] ^= 1
	must(t, os.WriteFile(file, content, 0o600))
	j := open(t, dir, Options{})
	mustAppend(t, j, line("r", "e", 1, "x"))
	calls := 0
	if n, err := j.Prune(time.Now().Add(time.Minute), func(string) bool { calls++; return true }); n != 1 || err != nil || calls != 1 {
		t.Errorf("%d dropped, %v, called %d times", n, err, calls)
	}
}
