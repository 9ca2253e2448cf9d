//go:build !portable

package supervisor

import (
	"os"
	"syscall"
	"time"
	"unsafe"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// watch reaps a child when it exits. Go polls the child's pidfd together with all other
// descriptors. That is cheaper than a thread blocked in waitid, because Go's scheduler checks on
// such threads repeatedly.
func (s *server) watch(pid int) {
	fd, err := unix.PidfdOpen(pid, unix.PIDFD_NONBLOCK)
	if err != nil { // a kernel before 5.10, or no descriptors are left
		go func() {
			for unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR {
			}
			s.reap()
		}()
		return
	}
	go func() {
		f := os.NewFile(uintptr(fd), "pidfd")
		defer f.Close()
		if raw, err := f.SyscallConn(); err == nil {
			raw.Read(func(fd uintptr) bool { return hasExited(int(fd)) })
		}
		s.reap()
	}()
}

// hasExited reports whether the process is a zombie or has been reaped.
func hasExited(pidfd int) bool {
	var info childInfo
	err := info.wait(unix.P_PIDFD, pidfd)
	return err == unix.ECHILD || err == nil && info.pid() != 0 && info.code() != cldTrapped
}

// reapOrphans reaps orphans that exit while their execution is still running. They are not watched.
func (s *server) reapOrphans() {
	for range time.Tick(time.Second) {
		s.reap()
	}
}

// reapOne reaps one child. It returns false if none has exited. A group leader stays a zombie until
// its group has been sent SIGKILL, so that its pid cannot be reused before then.
func (s *server) reapOne() bool {
	s.reaping.Lock()
	var info childInfo
	if err := info.wait(unix.P_ALL, 0); err != nil || info.pid() == 0 {
		s.reaping.Unlock()
		return err == unix.EINTR
	}
	pid := info.pid()
	if info.code() == cldTrapped { // a frozen thread has stopped, which waitid reports regardless of its options
		unix.Waitid(unix.P_PID, pid, nil, unix.WSTOPPED|unix.WNOHANG, nil)
		s.reaping.Unlock()
		return true
	}
	s.mu.Lock()
	id, tracked := s.procs[pid]
	if tracked && !s.grace.active(id) && !s.grantGrace(id, info.killed()) {
		unix.Kill(-pid, unix.SIGKILL)
	}
	var ws syscall.WaitStatus
	var rusage syscall.Rusage
	syscall.Wait4(pid, &ws, 0, &rusage)
	delete(s.procs, pid)
	s.mu.Unlock()
	s.reaping.Unlock()
	if tracked {
		s.reportExit(id, pid, ws, &rusage)
	}
	return true
}

// explainKill adds the likely cause to the status of a process that got SIGKILL.
func (s *server) explainKill(status *ExitStatus) {
	isAtReserve := status.Shortage != nil && status.Shortage.Resource == confine.ResourceMemory
	status.OOM = isAtReserve || s.oomWatcher.recent()
	status.OverLimit = status.Usage.LimitExceeded
	if status.OOM {
		status.TmpfsBytes = s.oomWatcher.tmpfsUsageIfLarge()
	}
}

// sendExit reports the exit of an executor or a fork server, after that of its descendants.
func (s *server) sendExit(id uint64, status *ExitStatus) {
	if !s.recordForkServerExit(id, *status) {
		s.out.put(message{Op: "exited", ID: id, Status: status})
	}
}

// signalLeftovers sends a signal (0 means none) to the descendants of an exited process, and reports
// whether there are any.
func (s *server) signalLeftovers(id uint64, pgid int, signal syscall.Signal) bool {
	return unix.Kill(-pgid, signal) != unix.ESRCH || len(s.signalStrays(id, signal)) > 0 || !s.removeCgroup(id)
}

// signalStrays sends a signal (0 means none) to an executor's leftover processes, in its process
// group or elsewhere, and returns their pids. When the parent of such a process exits, the process
// is reparented to the supervisor, which is its subreaper.
func (s *server) signalStrays(id uint64, signal syscall.Signal) (found []int) {
	mark := markOf(s.Boot, id)
	children := s.children()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, pid := range children {
		if _, leader := s.procs[pid]; leader {
			continue
		}
		switch pidMark, err := readMark(pid); {
		case err == unix.ESRCH: // reaped since the listing, so its children may be missing from the list
			found = append(found, pid)
		case err == nil && pidMark == mark:
			found = append(found, pid)
			unix.Kill(pid, signal)
		}
	}
	return found
}

// killRemaining kills all children, including orphans. It returns 0 when all have been reaped.
func (s *server) killRemaining() int {
	children := ownChildren()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, pid := range children {
		// Processes are only reaped with mu held, so these are still our children, dead or
		// alive.
		unix.Kill(pid, unix.SIGKILL)
	}
	return len(s.procs) + len(children)
}

// childInfo is a siginfo_t.
type childInfo [128]byte

// wait checks for an exited child without blocking, and leaves the child a zombie.
func (i *childInfo) wait(idType, id int) error {
	_, _, e := unix.Syscall6(unix.SYS_WAITID, uintptr(idType), uintptr(id), uintptr(unsafe.Pointer(i)),
		unix.WEXITED|unix.WNOWAIT|unix.WNOHANG, 0, 0)
	if e != 0 {
		return e
	}
	return nil
}

// pid returns si_pid, which is 0 if no child has exited. It follows si_signo, si_errno and si_code.
func (i *childInfo) pid() int { return int(*(*int32)(unsafe.Pointer(&i[siginfoPid]))) }

// killed reports whether the process was killed by SIGKILL. si_status comes two ints after si_pid.
func (i *childInfo) killed() bool {
	status := *(*int32)(unsafe.Pointer(&i[siginfoPid+8]))
	return i.code() == cldKilled && status == int32(unix.SIGKILL)
}

func (i *childInfo) code() int32 { return *(*int32)(unsafe.Pointer(&i[siginfoCode])) }

// siginfoCode is the offset of si_code. cldKilled is its value for a process killed by a signal
// without a core dump, and cldTrapped for a traced thread that has stopped.
const (
	siginfoCode = 8
	cldKilled   = 2
	cldTrapped  = 4
)

// siginfoPid is the offset of si_pid: three ints, then padding to the alignment of a pointer.
const siginfoPid = (12 + unsafe.Sizeof(uintptr(0)) - 1) / unsafe.Sizeof(uintptr(0)) * unsafe.Sizeof(uintptr(0))

// rootsByExecutor returns the supervisor's children by executor: its process and its orphans.
func (s *server) rootsByExecutor() map[uint64][]int {
	children, roots := s.children(), map[uint64][]int{}
	s.mu.Lock()
	defer s.mu.Unlock()
	byMark := map[uint64]uint64{}
	for id := range s.leases {
		byMark[markOf(s.Boot, id)] = id
	}
	for _, pid := range children {
		group, _ := unix.Getpgid(pid)
		id, ok := s.procs[pid]
		if !ok {
			id, ok = s.procs[group]
		}
		if !ok {
			mark, _ := readMark(pid)
			id = byMark[mark]
		}
		roots[id] = append(roots[id], pid)
	}
	return roots
}
