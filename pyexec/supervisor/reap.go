package supervisor

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// reap reaps all children that have exited and kills what remains of their process groups.
func (s *server) reap() {
	for s.reapOne() {
	}
}

// reportExit reports a process's exit to the node as soon as none of its descendants is alive.
func (s *server) reportExit(id uint64, pgid int, ws syscall.WaitStatus, rusage *syscall.Rusage) {
	status := &ExitStatus{Code: ws.ExitStatus()}
	if m := s.meterOf(id); m != nil {
		if status.Usage, status.Shortage = m.finish(rusage); !ws.Signaled() {
			status.Shortage = nil // it had already exited
		}
	}
	if ws.Signaled() {
		status.Signal, status.CPU = int(ws.Signal()), int64(rusage.Utime.Sec+rusage.Stime.Sec)
	}
	if status.Signal == int(unix.SIGKILL) {
		s.explainKill(status)
	}
	report := func() {
		s.mu.Lock()
		s.grace.remove(id)
		delete(s.meters, id)
		status.Fenced, status.PauseFailure = s.leases[id].state == leaseKilled || s.fencing.Load(), s.leases[id].pauseFailure
		status.WasPaused = s.leases[id].state == leasePaused
		delete(s.leases, id)
		s.mu.Unlock()
		s.sendExit(id, status)
	}
	if !s.hasLeftovers(id, pgid) {
		report()
		return
	}
	go func() {
		defer report()
		status.Leftovers = s.awaitLeftovers(id, pgid)
		for deadline := time.Now().Add(5 * time.Second); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
			s.reap() // orphans, which are not watched
			if !s.hasLeftovers(id, pgid) {
				return
			}
		}
	}()
}

// hasLeftovers reports whether any descendant of an exited process is still alive, and kills the
// descendants unless they are in a grace period.
func (s *server) hasLeftovers(id uint64, pgid int) bool {
	signal := unix.SIGKILL
	if s.inGracePeriod(id) {
		signal = 0
	}
	return s.signalLeftovers(id, pgid, signal)
}

// killEverything kills all process groups and their descendants, until none is left. It returns false
// if any is still alive after the timeout.
func (s *server) killEverything(timeout time.Duration) bool {
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		s.killGroups()
		if s.killRemaining() > 0 {
			s.reap()
			continue
		}
		if s.Boot == "" {
			return true
		}
		if n, err := sweepBoot(s.Scratch, s.Boot); err == nil && n == 0 {
			return true
		}
	}
	return false
}

// killStrays kills an executor's stray descendants and leaves the executor running.
func (s *server) killStrays(id uint64) {
	if len(s.signalStrays(id, unix.SIGKILL)) == 0 {
		s.out.put(message{Op: "done", ID: id})
		return
	}
	go func() {
		errText := "its subprocesses did not exit"
		for deadline := time.Now().Add(5 * time.Second); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
			s.reap()
			if len(s.signalStrays(id, unix.SIGKILL)) == 0 {
				errText = ""
				break
			}
		}
		s.out.put(message{Op: "done", ID: id, Text: errText})
	}()
}
