package journal

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	gocmp "github.com/google/go-cmp/cmp"
)

// Three writers write each line to between one and three of four journals, some lines twice.
// Existing lines are read backward in pages of random size while new lines arrive, and the new
// lines are read from NewerCursor. Together the two reads return all lines, in order.
func TestReadingBackwardReturnsAllLines(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 5))
		var nodes []*Journal
		for range 4 {
			nodes = append(nodes, open(t, t.TempDir(), Options{MaxBytes: 200_000})) // several segments
		}
		filter := []Query{{}, {Level: 3}, {Grep: "line 1.*[05]$"}, {Steps: Steps{{1, 1}, {3, 9}}}, {Until: 1100}}[rng.IntN(5)]
		filter.RunID = "r"
		writers := []*Numbering{NewNumbering(), NewNumbering(), NewNumbering()}
		var all []Entry
		now, last := int64(1000), 0
		fixedHolders, holders := rng.IntN(2) == 0, make([][]int, 3)
		delayed := fixedHolders && rng.IntN(2) == 0 // all lines of one writer arrive late
		var delayedEntries []Entry
		write := func(n int) {
			for range n {
				w := rng.IntN(3)
				now += int64(rng.IntN(4))
				if w != last { // lines of different writers with equal timestamps are unordered
					now, last = now+1, w
				}
				e := line("r", fmt.Sprintf("r:%d:1", w+1), now, fmt.Sprint("line ", 1000+len(all)))
				e.Level = rng.IntN(6)
				writers[w].Stamp(&e)
				all = append(all, e)
				if holders[w] == nil || !fixedHolders && rng.IntN(8) == 0 {
					holders[w] = rng.Perm(4)[:1+rng.IntN(3)]
				}
				if delayed && w == 0 {
					delayedEntries = append(delayedEntries, e)
					continue
				}
				for _, n := range holders[w] {
					for range 1 + rng.IntN(8)/7 {
						mustAppend(t, nodes[n], e)
					}
				}
			}
		}
		query := func(q Query) Page {
			var pages []Page
			for _, j := range nodes {
				p, err := j.Query(t.Context(), q)
				must(t, err)
				pages = append(pages, jsonRoundTrip(t, p))
			}
			page, err := Merge(q.Limit, q.After, pages...)
			must(t, err)
			return page
		}
		write(rng.IntN(200))
		for _, e := range delayedEntries {
			for _, n := range holders[0] {
				mustAppend(t, nodes[n], e)
			}
		}
		backward, f := filter, mustFilter(t, filter)
		backward.Backward, backward.Limit = true, 1+rng.IntN(30)
		first := query(backward)
		var got []Entry
		for page := first; ; page = query(backward) {
			got = append(got, page.Entries...)
			if !page.More {
				break
			}
			backward.After, backward.Limit = page.Cursor, 1+rng.IntN(30)
			if filter.Until == 0 && !delayed {
				write(rng.IntN(3))
			}
		}
		slices.Reverse(got)
		if filter.Until == 0 && !delayed {
			write(rng.IntN(30))
			forward := filter
			forward.After, forward.Limit = first.NewerCursor, 10
			for page := query(forward); len(page.Entries) > 0 || page.More; page = query(forward) {
				got = append(got, page.Entries...)
				forward.After = page.Cursor
			}
		}
		want := slices.DeleteFunc(slices.Clone(all), func(e Entry) bool {
			return e.Level < f.Level || f.Until > 0 && e.Timestamp >= f.Until || !f.matchesSteps(e.ExecutionID) || !f.matchesText(e, func() bool { return false })
		})
		slices.SortFunc(want, compareEntries)
		if !fixedHolders || delayed && backward.filtered() { // a line may be out of order if its set of journals changed, or if it arrived late and other lines were filtered out
			slices.SortFunc(got, compareEntries)
		}
		if diff := gocmp.Diff(texts(want), texts(got)); diff != "" {
			t.Fatalf("seed %d, %+v: %s", seed, filter, diff)
		}
	}
}

func (q Query) filtered() bool { return q.Level > 0 || q.Grep != "" || q.Until > 0 || len(q.Steps) > 0 }

func compareEntries(a, b Entry) int {
	return cmp.Or(cmp.Compare(a.Timestamp, b.Timestamp), cmp.Compare(a.Origin, b.Origin), cmp.Compare(a.Seq, b.Seq))
}

func mustFilter(t *testing.T, q Query) filter {
	t.Helper()
	f, err := newFilter(q)
	must(t, err)
	return f
}
