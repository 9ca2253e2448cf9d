package supervisor

import (
	"fmt"
	"strings"
	"time"
)

// BootEnv is set in the environment of every executor and its descendants. It identifies one start
// of the node.
const BootEnv = "COFLUX_BOOT"

// Sweep kills the processes left over from earlier starts of a node, that is, processes whose
// COFLUX_BOOT begins with prefix and differs from currentBoot. It returns the number killed, and an
// error if some are still alive after 5 s. scratch is their Settings.Scratch. Call it after locking
// the data directory.
func Sweep(scratch, prefix, currentBoot string) (int, error) {
	isStale := func(boot string) bool { return boot != currentBoot && strings.HasPrefix(boot, prefix) }
	total := 0
	for deadline := time.Now().Add(5 * time.Second); ; time.Sleep(2 * time.Millisecond) {
		n, err := sweepStale(scratch, isStale)
		if err != nil {
			return total, err
		}
		if n == 0 {
			return total, nil
		}
		total = max(total, n)
		if time.Now().After(deadline) {
			return total, fmt.Errorf("%d processes from an earlier boot are still alive 5 s after SIGKILL; kill them manually", n)
		}
	}
}
