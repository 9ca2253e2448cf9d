//go:build !portable

package supervisor

import (
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// notify sends a real-time signal to the main thread of an executor. The caller must hold mu.
func (s *server) notify(pid int, signal syscall.Signal) { unix.Tgkill(pid, pid, signal) }

// readSignals returns the signal state of a process, which is empty if it cannot be read.
func readSignals(pid int) signalState {
	status, _ := os.ReadFile(procDir(pid) + "status")
	field := func(name string) signalSet {
		_, rest, _ := strings.Cut(string(status), "\n"+name+":\t")
		digits, _, _ := strings.Cut(rest, "\n")
		set, _ := strconv.ParseUint(digits, 16, 64)
		return signalSet(set)
	}
	return signalState{blocked: field("SigBlk"), ignored: field("SigIgn"), caught: field("SigCgt")}
}
