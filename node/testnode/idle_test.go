package testnode

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// It is not parallel, because other tests would keep the process busy.
func TestGoroutineThatCollectsGarbageIsNotIdle(t *testing.T) {
	var stop atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop.Store(true)
	wg.Go(func() {
		for !stop.Load() {
			runtime.GC()
		}
	})
	var d idleDetector
	for range 300 {
		if d.idle() {
			t.Fatalf("idle:\n%s", d.stacks[:min(len(d.stacks), 2000)])
		}
	}
}
