package supervisor

import (
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// oomWatch tracks whether the kernel has OOM-killed a process in the last two seconds. The kernel
// does not report which process.
type oomWatch struct {
	mu           sync.Mutex
	older, newer int64 // the kernel's counter, one to two seconds and up to one second ago
}

func newOOMWatch() *oomWatch {
	n := oomKills()
	return &oomWatch{older: n, newer: n}
}

// run reads the counter once a second, forever.
func (w *oomWatch) run() {
	for range time.Tick(time.Second) {
		n := oomKills()
		w.mu.Lock()
		w.older, w.newer = w.newer, n
		w.mu.Unlock()
	}
}

func (w *oomWatch) recent() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return oomKills() > w.older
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
