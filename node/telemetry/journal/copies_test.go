package journal

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/google/go-cmp/cmp"
)

// Three writers write each entry to between one and three of four journals, some twice and some
// late. The test varies clock jumps, filters and page sizes, and makes one journal temporarily
// unavailable. Each matching entry is returned once and, if no journal was unavailable, in order
// within its execution.
func TestCopiesAreDeduplicated(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 3))
		var nodes []*Journal
		for range 4 {
			nodes = append(nodes, open(t, t.TempDir(), Options{}))
		}
		level := rng.IntN(2) * 3
		want := writeCopies(t, rng, nodes, level)
		unavailable := -1
		if rng.IntN(2) == 0 {
			unavailable = rng.IntN(4)
		}
		got := readCopies(t, rng, nodes, unavailable, level)
		if unavailable >= 0 { // entries from the recovered journal arrive out of order
			for _, texts := range got {
				slices.Sort(texts)
			}
			for _, texts := range want {
				slices.Sort(texts)
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("seed %d: %s", seed, diff)
		}
	}
}

func writeCopies(t *testing.T, rng *rand.Rand, nodes []*Journal, level int) map[string][]string {
	want := map[string][]string{}
	writers := []*Numbering{NewNumbering(), NewNumbering(), NewNumbering()}
	ts := []int64{1000, 1000, 1000}
	holders := make([][]int, 3)
	for i := range 80 {
		w := rng.IntN(3)
		ts[w] += int64(rng.IntN(10)) - 2
		e := line("r", fmt.Sprint("e", w), ts[w], fmt.Sprint("line ", 1000+i))
		e.Level = rng.IntN(6)
		writers[w].Stamp(&e)
		if e.Level >= level {
			want[e.ExecutionID] = append(want[e.ExecutionID], *e.Template)
		}
		if holders[w] == nil || rng.IntN(8) == 0 {
			holders[w] = rng.Perm(4)[:1+rng.IntN(3)]
		}
		for _, n := range holders[w] {
			for range 1 + rng.IntN(8)/7 { // a response was lost
				mustAppend(t, nodes[n], e)
			}
		}
	}
	return want
}

func readCopies(t *testing.T, rng *rand.Rand, nodes []*Journal, unavailable, level int) map[string][]string {
	got := map[string][]string{}
	var cursor Cursor
	for step := 0; ; step++ {
		if step > 1000 {
			t.Fatal("pagination does not terminate")
		}
		limit := 1 + rng.IntN(20)
		var pages []Page
		for n, j := range nodes {
			if n == unavailable && step < 6 {
				continue
			}
			p, err := j.Query(t.Context(), Query{RunID: "r", After: cursor, Level: level, Limit: limit})
			must(t, err)
			pages = append(pages, jsonRoundTrip(t, p))
		}
		page, err := Merge(limit, cursor, pages...)
		must(t, err)
		for _, e := range page.Entries {
			got[e.ExecutionID] = append(got[e.ExecutionID], *e.Template)
		}
		if page.Cursor != "" {
			cursor = page.Cursor
		} else if step >= 6 {
			return got
		}
	}
}

func TestAppendFailsOnFullDisk(t *testing.T) {
	t.Parallel()
	j, err := Open(t.TempDir(), discardLogger(), Options{})
	must(t, err)
	full := true
	write := j.write
	j.write = func(f *os.File, b []byte) (int, error) {
		if full {
			return 0, syscall.ENOSPC
		}
		return write(f, b)
	}
	defer j.Stop()
	if err := j.Append(t.Context(), encoded(t, line("r", "e", 1, "first"))...); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("append on a full disk: got %v, want ENOSPC", err)
	}
	full = false
	mustAppend(t, j, line("r", "e", 2, "second"))
	if got := texts(readAll(t, j, Query{RunID: "r"})); len(got) != 1 {
		t.Errorf("got entries %q, want one", got)
	}
}

// A hanging disk blocks a caller only until its context is done.
func TestAppendHonorsContext(t *testing.T) {
	t.Parallel()
	j, err := Open(t.TempDir(), discardLogger(), Options{})
	must(t, err)
	hang := make(chan struct{})
	write := j.write
	j.write = func(f *os.File, b []byte) (int, error) { <-hang; return write(f, b) }
	defer j.Stop()
	defer close(hang)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := j.Append(ctx, encoded(t, line("r", "e", 1, "x"))...); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}

func TestLinesAreFilteredByLevelAndPattern(t *testing.T) {
	t.Parallel()
	j := open(t, t.TempDir(), Options{})
	low, high, plain := withBlob("r", "b", "f"), line("r", "e", 2, "read {n} of {items}"), line("r", "e", 3, "")
	high.Level, plain.Template = 4, nil
	high.Values = map[string]Value{"n": {Type: "raw", Data: []byte("12")}, "items": {Type: "raw", Data: []byte(`"emails"`)}, "at": {Type: "raw", Data: []byte(`[1, 2]`)}}
	mustAppend(t, j, low, high, plain)
	for _, c := range []struct {
		q    Query
		want int
	}{
		{Query{}, 3}, {Query{Level: 4}, 1}, {Query{Level: 5}, 0}, {Query{Grep: "12 of emails"}, 1}, {Query{Grep: `at=\[1,2\]$`}, 1},
		{Query{Grep: "see {x}$"}, 0}, {Query{Grep: `see \{x\}`}, 1}, {Query{Grep: "^$"}, 1}, {Query{Grep: "(?i)EMAILS", Level: 4}, 1},
	} {
		c.q.RunID = "r"
		if got := readAll(t, j, c.q); len(got) != c.want {
			t.Errorf("%+v: %d entries, want %d", c.q, len(got), c.want)
		}
	}
	var bad *BadPatternError
	if _, err := j.Query(t.Context(), Query{RunID: "r", Grep: "("}); !errors.As(err, &bad) || !strings.Contains(err.Error(), "missing closing )") {
		t.Errorf("invalid pattern: got %v, want a BadPatternError", err)
	}
}

func TestSeqSet(t *testing.T) {
	t.Parallel()
	var n seqSet
	rng := rand.New(rand.NewPCG(1, 1))
	model := map[uint64]bool{}
	for range 300 {
		from := uint64(rng.IntN(100))
		to := from + uint64(rng.IntN(3))
		n = n.add(from, to)
		for s := from; s <= to; s++ {
			model[s] = true
		}
		if !n.valid() {
			t.Fatalf("%v", n)
		}
		for s := range uint64(110) {
			if n.has(s) != model[s] {
				t.Fatalf("%d in %v: %t", s, n, n.has(s))
			}
		}
	}
	for s := range uint64(1000) { // more gaps than a cursor may have
		n = n.add(1000+3*s, 1000+3*s)
	}
	if len(n) != maxSpans || !n.has(3997) || !n.valid() {
		t.Errorf("%d spans", len(n))
	}
}

func TestNumberingResetsWhenFull(t *testing.T) {
	t.Parallel()
	n := NewNumbering()
	assigned := map[string]bool{}
	stamp := func(run string) {
		e := Entry{RunID: run}
		n.Stamp(&e)
		id := fmt.Sprint(run, e.Origin, e.Seq)
		if assigned[id] || e.Seq == 0 {
			t.Fatalf("%s was assigned twice", id)
		}
		assigned[id] = true
	}
	for i := range maxNumberedRuns + 10 {
		stamp(fmt.Sprint(i))
	}
	stamp("0")
	stamp("0")
	if len(n.last) > maxNumberedRuns {
		t.Errorf("%d runs are tracked", len(n.last))
	}
}
