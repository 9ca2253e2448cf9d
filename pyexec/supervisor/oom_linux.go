//go:build !portable

package supervisor

import (
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
)

// oomMonitor tracks whether the kernel has OOM-killed a process in the last two seconds. The kernel
// does not report which process.
type oomMonitor struct {
	mu           sync.Mutex
	older, newer int64 // the kernel's counter 1-2 seconds ago and 0-1 seconds ago
	// tmpfsSamples holds the last two samples of confine.SharedMemory, because a kill may free that
	// memory immediately.
	tmpfsSamples [2]int64
}

func newOOMMonitor() *oomMonitor {
	n := oomKills()
	return &oomMonitor{older: n, newer: n}
}

// run reads the counter once a second, forever.
func (w *oomMonitor) run() {
	for range time.Tick(time.Second) {
		n := oomKills()
		w.mu.Lock()
		w.older, w.newer = w.newer, n
		w.mu.Unlock()
	}
}

func (w *oomMonitor) recent() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return oomKills() > w.older
}

func (w *oomMonitor) sampleTmpfs() {
	n := confine.SharedMemory()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tmpfsSamples = [2]int64{w.tmpfsSamples[1], n}
}

// tmpfsUsageIfLarge returns the recent size of in-memory files, in bytes, if they used at least a
// quarter of total memory. Otherwise it returns 0.
func (w *oomMonitor) tmpfsUsageIfLarge() int64 {
	w.mu.Lock()
	n := max(w.tmpfsSamples[0], w.tmpfsSamples[1])
	w.mu.Unlock()
	if n = max(n, confine.SharedMemory()); n < confine.Memory()/4 {
		return 0
	}
	return n
}

// oomKills returns the number of processes that the kernel has OOM-killed since boot.
func oomKills() int64 {
	b, err := os.ReadFile("/proc/vmstat")
	if err != nil {
		return 0
	}
	_, rest, _ := strings.Cut(string(b), "\noom_kill ")
	text, _, _ := strings.Cut(rest, "\n")
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}
