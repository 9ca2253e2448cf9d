//go:build !portable

package stalls

import (
	"os"
	"time"

	"github.com/prometheus/procfs"
)

// readCPUWait returns how long the threads of this process have waited for a CPU in all.
func readCPUWait() (total time.Duration) {
	threads, _ := procfs.AllThreads(os.Getpid()) // without them, the cause is unknown
	for _, t := range threads {
		if stat, err := t.Schedstat(); err == nil {
			total += time.Duration(stat.WaitingNanoseconds)
		}
	}
	return total
}
