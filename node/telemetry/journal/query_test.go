package journal

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

// countingContext reports cancellation from the nth call to Err onward.
type countingContext struct {
	context.Context
	calls, n int
}

func (c *countingContext) Err() error {
	if c.calls++; c.calls < c.n {
		return nil
	}
	return context.Canceled
}

func TestQueryStopsOnCancellation(t *testing.T) {
	t.Parallel()
	j := open(t, t.TempDir(), Options{})
	for i := range 500 {
		mustAppend(t, j, line("r", "e", int64(i), strings.Repeat("a", 1000)))
	}
	for _, grep := range []string{"", "nothing", `(a{1,20}){1,20}b$`} {
		ctx := &countingContext{Context: t.Context(), n: 10}
		if _, err := j.Query(ctx, Query{RunID: "r", Grep: grep}); !errors.Is(err, context.Canceled) || ctx.calls > ctx.n+5 {
			t.Errorf("grep %q: %v, checked %d times", grep, err, ctx.calls)
		}
	}
	var bad *BadPatternError
	if _, err := j.Query(t.Context(), Query{RunID: "r", Grep: `((a{1,30}){1,30})$b`}); !errors.As(err, &bad) {
		t.Errorf("oversized pattern: got %v, want a BadPatternError", err)
	}
}

// Entries that a search filters out do not count toward its page, and the next search resumes after
// them.
func TestSearchResumesAfterFilteredEntries(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	j := open(t, t.TempDir(), Options{})
	text := strings.Repeat("<sometext>", 10_000)
	for i := range 2 * maxPageBytes / len(text) {
		mustAppend(t, j, line("r", "r:1:1", int64(i), text))
	}
	const now = 1 << 20
	warning := line("r", "r:2:1", now, "the <needle> & more")
	warning.Level = 4
	template := "the {item} & more"
	templated := Entry{RunID: "r", ExecutionID: "r:3:1", Timestamp: now, Level: 1, Template: &template, Values: map[string]Value{"item": {Type: "raw", Data: []byte(`"<needle>"`)}}}
	mustAppend(t, j, warning, templated)
	for _, c := range []struct {
		query Query
		want  int // matches among warning and templated
	}{{Query{Grep: "<needle> &"}, 2}, {Query{Grep: "(?i)<NEEDLE>"}, 2}, {Query{Level: 4}, 1}, {Query{ExecutionID: "r:2"}, 1}, {Query{Grep: "haystack"}, 0}} {
		c.query.RunID, c.query.From = "r", now
		page, err := j.Query(t.Context(), c.query)
		must(t, err)
		if len(page.Entries) != c.want || page.More {
			t.Errorf("%+v: %d entries, more %v; want %d", c.query, len(page.Entries), page.More, c.want)
		}
		merged, err := Merge(0, "", jsonRoundTrip(t, page))
		must(t, err)
		cursor, err := merged.Cursor.decode()
		must(t, err)
		parts, err := j.segmentRanges("r", "", cursor.Positions[j.id], false)
		must(t, err)
		if len(parts) != 1 || parts[0].to-parts[0].from > 1000 { // the last record
			t.Errorf("%+v: the next search starts at %v", c.query, parts)
		}
	}
}

func TestLastEntries(t *testing.T) {
	t.Parallel()
	j := open(t, t.TempDir(), Options{})
	text := strings.Repeat("x", 100_000)
	for i := range 90 { // spans more than one segment
		mustAppend(t, j, line("r", "r:1:1", int64(i), fmt.Sprint(i, " ", text)), line("r", "r:2:1", int64(i), "another"), line("r2", "r2:1:1", 0, "another run"))
	}
	for last, first := range map[int]int{1: 89, 50: 40, 90: 0, 500: 0} {
		page, err := j.Query(t.Context(), Query{RunID: "r", ExecutionID: "r:1:1", Last: last})
		must(t, err)
		merged, err := Merge(0, "", page, jsonRoundTrip(t, page))
		must(t, err)
		for i, e := range merged.Entries {
			if !strings.HasPrefix(*e.Template, fmt.Sprint(first+i, " ")) {
				t.Fatalf("last %d: entry %d is %.10s", last, i, *e.Template)
			}
		}
		if len(merged.Entries) != min(last, 90) {
			t.Errorf("last %d: got %d entries", last, len(merged.Entries))
		}
	}
}

// Color codes do not separate the words of a line, and can themselves be searched for.
func TestSearchIgnoresColorCodes(t *testing.T) {
	t.Parallel()
	j := open(t, t.TempDir(), Options{})
	mustAppend(t, j, line("r", "r:1:1", 1, "\x1b[36msales\x1b[0m low"), line("r", "r:1:1", 2, "sales \x1b[2J high"), line("r", "r:1:1", 3, "ÉTÉ"))
	for grep, want := range map[string]int{"sales low": 1, "(?i)SALES LOW": 1, "^sales": 2, `\x1b\[36m`: 1, "sales high": 0, "(?i)été": 1} {
		page, err := j.Query(t.Context(), Query{RunID: "r", Grep: grep})
		must(t, err)
		if len(page.Entries) != want {
			t.Errorf("%s: %d lines, want %d", grep, len(page.Entries), want)
		}
	}
}
