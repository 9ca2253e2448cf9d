//go:build !linux || portable

package supervisor

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// macOS has no real-time signals. An executor gets the number of one as a byte on a pipe, followed by
// sigReason. sdk/coflux/_base/_platform.py reads it.
const (
	reasonsEnv = "COFLUX_SIGNAL_FD" // the descriptor of the pipe
	sigReason  = unix.SIGURG        // programs rarely use it, and ignore it by default
)

// notify sends an executor the equivalent of a real-time signal. The caller must hold mu. The pipe
// never fills, because a process is killed soon after its first few reasons.
func (s *server) notify(pid int, signal syscall.Signal) {
	if _, err := s.groups[s.procs[pid]].reasons.Write([]byte{byte(signal)}); err == nil {
		unix.Kill(pid, sigReason)
	}
}

// readSignals returns the signal state of a process, without the signals that it blocks.
func readSignals(pid int) signalState {
	p := readProcesses()[pid]
	state := signalState{ignored: signalSet(p.Ignored), caught: signalSet(p.Caught)}
	if state.caught.has(sigReason) {
		state.caught |= 1<<(sigUnwind-1) | 1<<(sigEnded-1)
	}
	return state
}
