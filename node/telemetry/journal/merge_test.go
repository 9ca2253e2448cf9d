package journal

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Three journals have clocks that jump, pages have random sizes, and one journal is temporarily
// unavailable. Each execution's lines are returned once and in order.
func TestMergedPagesHaveNoGapsOrDuplicates(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var nodes []*Journal
		want := map[string][]string{}
		for n := range 3 {
			j := open(t, t.TempDir(), Options{})
			nodes = append(nodes, j)
			ts := int64(1000)
			for i := range rng.IntN(60) {
				ts += int64(rng.IntN(10)) - 2
				execution := fmt.Sprint(n, ".", rng.IntN(2))
				text := fmt.Sprint(execution, " line ", i)
				want[execution] = append(want[execution], text)
				mustAppend(t, j, line("r", execution, ts, text))
				if rng.IntN(4) == 0 {
				}
			}
		}
		got := map[string][]string{}
		var cursor Cursor
		for step := 0; ; step++ {
			limit := 1 + rng.IntN(10)
			var pages []Page
			for n, j := range nodes {
				if n == 1 && step < 3 {
					continue // unavailable for now
				}
				p, err := j.Query(t.Context(), Query{RunID: "r", After: cursor, Limit: limit})
				must(t, err)
				pages = append(pages, jsonRoundTrip(t, p))
			}
			page, err := Merge(limit, cursor, pages...)
			must(t, err)
			if len(page.Entries) > limit {
				t.Fatalf("got %d entries, want at most %d", len(page.Entries), limit)
			}
			for _, e := range page.Entries {
				got[e.ExecutionID] = append(got[e.ExecutionID], *e.Template)
			}
			if len(page.Entries) == 0 && step >= 3 {
				break
			}
			if page.Cursor != "" {
				cursor = page.Cursor
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("seed %d: %s", seed, diff)
		}
	}
}

func jsonRoundTrip(t *testing.T, p Page) Page {
	b, err := json.Marshal(p)
	must(t, err)
	var decoded Page
	must(t, json.Unmarshal(b, &decoded))
	return decoded
}

func newTestPage(journal string, entries ...Entry) Page {
	p := Page{Journal: journal, Entries: entries, Positions: make([]Position, len(entries))}
	for i := range entries {
		p.Ranges = append(p.Ranges, SeqRange{journal, uint64(i + 1), uint64(i + 1)})
	}
	return p
}

func TestMergeOrdersByTimestamp(t *testing.T) {
	t.Parallel()
	a := newTestPage("a", line("r", "a", 1, "a1"), line("r", "a", 5, "a5"))
	b := newTestPage("b", line("r", "b", 1, "b1"), line("r", "b", 3, "b3"))
	p, err := Merge(0, "", b, a)
	must(t, err)
	if diff := cmp.Diff([]string{"a1", "b1", "b3", "a5"}, texts(p.Entries)); diff != "" {
		t.Error(diff)
	}
	b.More = true // the entries after b3 may be older than a5
	p, err = Merge(0, "", b, a)
	must(t, err)
	if diff := cmp.Diff([]string{"a1", "b1", "b3"}, texts(p.Entries)); diff != "" || !p.More {
		t.Error(diff, p.More)
	}
	if p, err := Merge(10, ""); err != nil || p.Cursor != "" || p.Entries == nil {
		t.Errorf("merge of no pages: %+v %v", p, err)
	}
	b.Ranges = nil
	if _, err := Merge(10, "", a, b); err == nil {
		t.Error("a page without the positions of its entries was merged")
	}
}
