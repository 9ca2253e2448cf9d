package journal

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
)

// A search finds every definition, and its work does not grow with the points between them.
func TestDefinitionsAmongManyPoints(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	j := open(t, dir, Options{})
	j.segmentSize = 16 << 10
	var want []string
	for record := range 201 {
		entries := make([]Entry, 10)
		for i := range entries {
			entries[i] = Entry{RunID: "r", ExecutionID: "r:1:1", Origin: "o", Seq: uint64(record*10 + i + 1), Metric: &Metric{Key: `"definition":`}}
		}
		if record%100 == 0 {
			key := fmt.Sprint("m", record)
			entries[5].Metric = &Metric{Key: key, Definition: json.RawMessage(`{"units":"ms"}`)}
			want = append(want, key)
		}
		mustAppend(t, j, entries...)
	}
	j.Stop()

	for name, j := range map[string]*Journal{"written": j, "reopened": open(t, dir, Options{})} {
		// A query checks its context once for each entry and segment that it reads.
		ctx := &countingContext{Context: t.Context(), n: 10}
		page, err := j.Query(ctx, Query{RunID: "r", Kind: Definitions})
		if err != nil {
			t.Fatalf("%s: the search read too much, or failed: %v", name, err)
		}
		page, err = Merge(0, "", page, page)
		must(t, err)
		var got []string
		for _, e := range page.Entries {
			got = append(got, e.Metric.Key)
		}
		if !slices.Equal(got, want) || page.More {
			t.Errorf("%s: got %v (more: %t), want %v", name, got, page.More, want)
		}
	}
}

// Older versions stored definitions and points in the same record.
func TestDefinitionInMixedRecord(t *testing.T) {
	t.Parallel()
	j := open(t, t.TempDir(), Options{})
	point := Entry{RunID: "r", Metric: &Metric{Key: "loss"}}
	definition := Entry{RunID: "r", Metric: &Metric{Key: "loss", Definition: json.RawMessage(`{}`)}}
	must(t, j.writeRecord("r", encoded(t, point, definition, point)))
	for kind, want := range map[Kind]int{Definitions: 1, Points: 2} {
		if page, err := j.Query(t.Context(), Query{RunID: "r", Kind: kind}); err != nil || len(page.Entries) != want {
			t.Errorf("got %d %s and error %v, want %d", len(page.Entries), kind, err, want)
		}
	}
}
