package daemon

import (
	"math"
	"runtime/debug"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

func TestTuneGC(t *testing.T) {
	percent, limit := debug.SetGCPercent(100), debug.SetMemoryLimit(math.MaxInt64)
	defer func() {
		debug.SetGCPercent(percent)
		debug.SetMemoryLimit(limit)
	}()
	tuneGC(func(string) (string, bool) { return "100", true })
	if got := debug.SetMemoryLimit(-1); got != math.MaxInt64 {
		t.Errorf("the limit changed to %d although an environment variable sets it", got)
	}
	if got := debug.SetGCPercent(100); got != 100 {
		t.Errorf("the percentage changed to %d although an environment variable sets it", got)
	}
	tuneGC(func(string) (string, bool) { return "", false })
	if got := debug.SetMemoryLimit(-1); got < 1<<26 || got > confine.Memory()*3/4 {
		t.Errorf("the limit is %d bytes, but a container may have less memory than its host", got)
	}
	if got := debug.SetGCPercent(100); got != gcPercent {
		t.Errorf("GC percent = %d, want gcPercent", got)
	}
}
