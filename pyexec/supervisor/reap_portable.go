//go:build !linux || portable

package supervisor

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// reapOne reaps one child. It returns false if none has exited.
func (s *server) reapOne() bool {
	var ws syscall.WaitStatus
	var rusage syscall.Rusage
	s.mu.Lock()
	pid, err := syscall.Wait4(-1, &ws, syscall.WNOHANG, &rusage)
	id, tracked := s.procs[pid]
	wasKilled := ws.Signaled() && ws.Signal() == unix.SIGKILL
	if tracked && !s.grace.active(id) && !s.grantGrace(id, wasKilled) {
		unix.Kill(-pid, unix.SIGKILL)
	}
	delete(s.procs, pid)
	s.mu.Unlock()
	if tracked {
		s.reportExit(id, pid, ws, &rusage)
	}
	return pid > 0 || err == syscall.EINTR
}

// sendExit ends the watchdog of an executor whose descendants have exited, and reports its exit.
func (s *server) sendExit(id uint64, status *ExitStatus) {
	s.mu.Lock()
	g := s.groups[id]
	if g.watchdog != 0 && readProcesses()[g.watchdog].Group == g.leader {
		unix.Kill(-g.leader, unix.SIGKILL)
	}
	s.closeGroup(g)
	s.out.put(message{Op: "exited", ID: id, Status: status})
	delete(s.groups, id)
	s.mu.Unlock()
}

// signalLeftovers sends a signal (0 means none) to what remains of an exited process's group, and
// reports whether anything does.
func (s *server) signalLeftovers(id uint64, pgid int, signal syscall.Signal) bool {
	if len(s.signalStrays(id, 0)) == 0 {
		return false
	}
	unix.Kill(-pgid, signal)
	return true
}

// signalStrays sends a signal (0 means none) to the orphans in an executor's process group, and returns
// their pids.
func (s *server) signalStrays(id uint64, signal syscall.Signal) []int {
	s.mu.Lock()
	g := s.groups[id]
	s.mu.Unlock()
	if g == nil {
		return nil
	}
	orphans := g.orphans(readProcesses())
	for _, pid := range orphans {
		unix.Kill(pid, signal)
	}
	return orphans
}

// rootsByExecutor returns the process and the orphans of each executor.
func (s *server) rootsByExecutor() map[uint64][]int {
	table, roots := readProcesses(), map[uint64][]int{}
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, g := range s.groups {
		if s.procs[g.leader] == id {
			roots[id] = []int{g.leader}
		}
		roots[id] = append(roots[id], g.orphans(table)...)
	}
	return roots
}

// killRemaining returns the number of groups whose exit has not been reported. After killGroups,
// reportExit kills their members.
func (s *server) killRemaining() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.groups)
}
