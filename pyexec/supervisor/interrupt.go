package supervisor

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The real-time signals that sdk/coflux/_runtime/_stopping/_interrupt.py and _spans.py handle.
const (
	sigUnwind syscall.Signal = 55 // replaces SIGTERM, and raises an exception in the function
	sigEnded  syscall.Signal = 56 // follows a SIGTERM that user code handles
	sigExport syscall.Signal = 57 // precedes SIGTERM, in an execution that has a span

	sigExportDiverged syscall.Signal = 58 // like sigExport, and marks the span as failed
)

// repeatDelay is when sigUnwind is sent again. Python does not notice a signal that arrives just
// before a blocking system call. A function that is already unwinding ignores the second one.
const repeatDelay = time.Second

// interrupt is like terminate, but an executor that SIGTERM would kill gets sigUnwind instead.
func (s *server) interrupt(id uint64) {
	pid := s.pidOf(id)
	if pid == 0 {
		return
	}
	signals := readSignals(pid)
	if s.isPaused(id) {
		s.kill(id)
		return
	}
	if !signals.caught.has(sigUnwind) || !signals.caught.has(sigEnded) || !s.canListChildren() {
		s.terminate(id)
		return
	}
	if signals.handlesSIGTERM() {
		s.terminate(id)
		s.signalMainThread(id, sigEnded)
		return
	}
	// The list is taken first, so that it has none of the processes that the clean-up starts.
	others := s.subprocesses(id, pid)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.procs[pid] != id || s.grace.active(id) || s.fencing.Load() || s.leases[id].state == leaseKilled {
		return
	}
	s.grace.timers[id] = time.AfterFunc(s.Grace, func() { s.kill(id) })
	s.grace.signaled[id] = map[int]bool{}
	s.notify(pid, sigUnwind) // before the function can see a subprocess fail
	time.AfterFunc(repeatDelay, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.procs[pid] == id {
			s.notify(pid, sigUnwind)
		}
	})
	for _, other := range others {
		s.grace.signaled[id][other] = true
		unix.Kill(other, unix.SIGTERM)
	}
}

// signalMainThread sends a signal to the main thread of an executor.
func (s *server) signalMainThread(id uint64, signal syscall.Signal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for pid, owner := range s.procs {
		if owner == id {
			s.notify(pid, signal)
		}
	}
}

// pidOf returns the pid of a process, or 0 if it has been reaped.
func (s *server) pidOf(id uint64) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	for pid, owner := range s.procs {
		if owner == id {
			return pid
		}
	}
	return 0
}

// subprocesses lists, parents first, the processes that terminate would signal besides the
// executor: its children, its orphans, and the rest of its process group.
func (s *server) subprocesses(id uint64, leader int) (pids []int) {
	queue := append(s.signalStrays(id, 0), childrenOf(leader)...)
	roots := len(queue)
	for i := 0; i < min(len(queue), maxTreeSize); i++ {
		if group, err := unix.Getpgid(queue[i]); err == nil && (i < roots || group == leader) {
			pids = append(pids, queue[i])
		}
		queue = append(queue, childrenOf(queue[i])...)
	}
	return pids
}

// HandlesSIGTERM reports whether a process has taken over the handling of SIGTERM.
func HandlesSIGTERM(pid int) bool { return readSignals(pid).handlesSIGTERM() }

type signalSet uint64

func (s signalSet) has(signal syscall.Signal) bool { return s>>(signal-1)&1 != 0 }

// signalState describes how a process treats signals.
type signalState struct{ blocked, ignored, caught signalSet }

// handlesSIGTERM reports whether the process catches, ignores or blocks SIGTERM. Blocking all
// signals does not count, because a process does that briefly to start a thread or a subprocess.
func (s signalState) handlesSIGTERM() bool {
	return (s.caught | s.ignored).has(unix.SIGTERM) || s.blocked.has(unix.SIGTERM) && !s.blocked.has(sigUnwind)
}
