package state

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// BenchmarkOnceKeys measures the memory and the snapshot size of keys with a small result. Run it with
// -benchtime=1000000x.
func BenchmarkOnceKeys(b *testing.B) {
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	store, before, stored := New(), heap(), 0
	for first := 0; first < b.N; first += 1000 {
		scratch := store.Scratch()
		err := scratch.Try(func(tx *Tx) error {
			tx.Put(&Setting{Name: SettingSchema, Value: 5})
			for i := first; i < min(first+1000, b.N); i++ {
				tx.Put(&OnceKey{Workspace: "Wbcdfgh", Key: fmt.Sprintf("charge:%012d", i), Arguments: strings.Repeat("a", 32), Status: OnceSucceeded, UsedAt: 1_800_000_000_000,
					Execution: fmt.Sprintf("R%06d:2:1", i), Target: "charge", Value: &Value{Data: []byte(`"ch_0123456789abcdefghijklmn"`)}})
			}
			return nil
		})
		if err != nil {
			b.Fatal(err)
		}
		stored += scratch.Bytes()
		entry, err := scratch.Entry(1).Encode()
		if err == nil {
			err = store.Apply(entry)
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(heap()-before)/float64(b.N), "heap-B/key")
	b.ReportMetric(float64(stored)/float64(b.N), "stored-B/key")
	if n := store.View().OnceKeyCount(); n != b.N {
		b.Fatalf("there are %d keys, want %d", n, b.N)
	}
}
