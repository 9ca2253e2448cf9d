package state

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"
)

// BenchmarkPackedRuns measures the cost of a million finished, packed runs: the heap and snapshot
// size per run, and the restore time.
//
//	go test ./consensus/state -run xxx -bench PackedRuns -benchtime 1x
func BenchmarkPackedRuns(b *testing.B) {
	const packs, runsPerPack = 1000, 1000
	before := heap()
	s := New()
	for i := range packs {
		ids := make([]string, runsPerPack)
		for k := range ids {
			ids[k] = fmt.Sprintf("R%06x", (i*runsPerPack+k)*7919%0xffffff)
		}
		row := &Pack{ID: fmt.Sprintf("P%026d", i), Workspace: "Wabcd", BlobKey: fmt.Sprintf("%064x", i), RefsKey: fmt.Sprintf("%064x", i), Size: 1 << 18,
			First: int64(i), Last: int64(i + 1), Runs: JoinIDs(ids...), Targets: []string{"module/workflow"}}
		scratch := s.Scratch()
		if err := scratch.Try(func(tx *Tx) error { tx.Put(row); return nil }); err != nil {
			b.Fatal(err)
		}
		data, err := scratch.Entry(int64(i)).Encode()
		if err == nil {
			err = s.Apply(data)
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	heapPerRun := float64(heap()-before) / (packs * runsPerPack)
	var snapshot bytes.Buffer
	if _, err := s.Freeze().WriteTo(&snapshot); err != nil {
		b.Fatal(err)
	}
	v := s.View()
	b.Run("restore", func(b *testing.B) {
		for range b.N {
			if err := New().Restore(bytes.NewReader(snapshot.Bytes())); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(heapPerRun, "heap-B/run")
		b.ReportMetric(float64(snapshot.Len())/(packs*runsPerPack), "snapshot-B/run")
	})
	b.Run("find", func(b *testing.B) {
		for i := range b.N {
			if v.PackByRun(fmt.Sprintf("R%06x", (i%(packs*runsPerPack)*7919)%0xffffff)) == nil {
				b.Fatal("run not found")
			}
		}
	})
	b.Run("find missing", func(b *testing.B) {
		for range b.N {
			if v.PackByRun("Rmissing") != nil {
				b.Fatal("found a nonexistent run")
			}
		}
	})
}

func heap() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
