package journal

import (
	"fmt"
	"testing"
)

// BenchmarkSearch searches for the last of 500,000 lines of one run, by text and by level.
func BenchmarkSearch(b *testing.B) {
	const lines = 500_000
	j := open(b, b.TempDir(), Options{MaxBytes: 1 << 30})
	for from := 0; from < lines; from += 500 {
		batch := make([]Entry, 500)
		for i := range batch {
			e := line("r", "r:1:1", int64(from+i), fmt.Sprintf("row %d of the import was read, checked and stored", from+i))
			e.Origin, e.Seq = "o", uint64(from+i+1)
			if from+i == lines-1 {
				e.Level = 5
			}
			batch[i] = e
		}
		mustAppend(b, j, batch...)
	}
	for name, q := range map[string]Query{
		"text":        {RunID: "r", Grep: fmt.Sprintf("row %d ", lines-1)},
		"ignore case": {RunID: "r", Grep: fmt.Sprintf("(?i)ROW %d ", lines-1)},
		"backward":    {RunID: "r", Grep: "(?i)row 0 ", Backward: true},
		"level":       {RunID: "r", Level: 4},
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if page, err := j.Query(b.Context(), q); err != nil || len(page.Entries) != 1 {
					b.Fatalf("%d entries, %v", len(page.Entries), err)
				}
			}
		})
	}
}
