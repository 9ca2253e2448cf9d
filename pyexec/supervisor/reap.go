package supervisor

import (
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// watch reaps a child when it ends. Go waits for the descriptor of the child together with all others. That costs less than a thread that is
// blocked in waitid, because Go's scheduler looks after such threads again and again.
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
			raw.Read(func(fd uintptr) bool { return hasEnded(int(fd)) })
		}
		s.reap()
	}()
}

// hasEnded is true if the process is a zombie or was reaped.
func hasEnded(pidfd int) bool {
	var info childInfo
	err := info.wait(unix.P_PIDFD, pidfd)
	return err == unix.ECHILD || err == nil && info.pid() != 0
}

// reap takes all children that have ended, and kills what is left of their groups. The leader of a group stays a zombie until its group got
// SIGKILL, so that its pid cannot be used again before.
func (s *server) reap() {
	for s.reapOne() {
	}
}

// reapOrphans reaps orphans that end while their execution goes on. They are not watched.
func (s *server) reapOrphans() {
	for range time.Tick(time.Second) {
		s.reap()
	}
}

// reapOne reaps a child; false if none has ended.
func (s *server) reapOne() bool {
	s.reaping.Lock()
	var info childInfo
	if err := info.wait(unix.P_ALL, 0); err != nil || info.pid() == 0 {
		s.reaping.Unlock()
		return err == unix.EINTR
	}
	pid := info.pid()
	s.mu.Lock()
	id, ours := s.procs[pid]
	if ours && !s.grace.lasts(id) && !s.spare(id, &info) {
		unix.Kill(-pid, unix.SIGKILL)
	}
	var ws syscall.WaitStatus
	var used syscall.Rusage
	syscall.Wait4(pid, &ws, 0, &used)
	delete(s.procs, pid)
	s.mu.Unlock()
	s.reaping.Unlock()
	if ours {
		s.ended(id, pid, ws, &used)
	}
	return true
}

// ended reports a process as soon as nothing that it has started is alive.
func (s *server) ended(id uint64, pgid int, ws syscall.WaitStatus, used *syscall.Rusage) {
	status := &ExitStatus{Code: ws.ExitStatus()}
	if m := s.meterOf(id); m != nil {
		status.Used = m.end(used)
	}
	if ws.Signaled() {
		status.Signal, status.CPU = int(ws.Signal()), int64(used.Utime.Sec+used.Stime.Sec)
		status.OOM = ws.Signal() == unix.SIGKILL && s.memory.recent()
		status.Over = ws.Signal() == unix.SIGKILL && status.Used.Exceeded
	}
	report := func() {
		s.mu.Lock()
		s.grace.over(id)
		delete(s.meters, id)
		status.Gone = s.leases.over(id) || s.fencing.Load()
		s.mu.Unlock()
		if !s.forkServerGone(id, *status) {
			s.out.put(message{Op: "exited", ID: id, Status: status})
		}
	}
	if !s.remains(id, pgid) {
		report()
		return
	}
	go func() {
		defer report()
		status.Left = s.letLeave(id, pgid)
		for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
			s.reap() // orphans, which are not watched
			if !s.remains(id, pgid) {
				return
			}
		}
	}()
}

// remains says whether something that a process has started is alive after it, and kills that if it has no grace.
func (s *server) remains(id uint64, pgid int) bool {
	s.mu.Lock()
	signal := unix.SIGKILL
	if s.grace.lasts(id) {
		signal = 0
	}
	s.mu.Unlock()
	return unix.Kill(-pgid, signal) != unix.ESRCH || len(s.signalStrays(id, signal)) > 0 || !s.removeGroup(id)
}

// signalStrays sends a signal, 0 = none, to what an executor has started and left, in its group or elsewhere, and returns the pids. When the parent of
// such a process ends, it becomes a child of the supervisor, which is its subreaper.
func (s *server) signalStrays(id uint64, signal syscall.Signal) (found []int) {
	mark := markOf(s.Boot, id)
	children := s.children()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, pid := range children {
		if _, leader := s.procs[pid]; leader {
			continue
		}
		switch has, err := readMark(pid); {
		case err == unix.ESRCH: // reaped since the list was made, so its own children may be missing there
			found = append(found, pid)
		case err == nil && has == mark:
			found = append(found, pid)
			unix.Kill(pid, signal)
		}
	}
	return found
}

// childInfo is a siginfo_t.
type childInfo [128]byte

// wait looks for a child that has ended and leaves it a zombie; it does not wait for one.
func (i *childInfo) wait(kind, which int) error {
	_, _, e := unix.Syscall6(unix.SYS_WAITID, uintptr(kind), uintptr(which), uintptr(unsafe.Pointer(i)),
		unix.WEXITED|unix.WNOWAIT|unix.WNOHANG, 0, 0)
	if e != 0 {
		return e
	}
	return nil
}

// pid is 0 if none has ended. Before it are si_signo, si_errno and si_code.
func (i *childInfo) pid() int { return int(*(*int32)(unsafe.Pointer(&i[siginfoPid]))) }

// killed says whether SIGKILL has ended the process. si_status comes two ints after si_pid.
func (i *childInfo) killed() bool {
	code, status := *(*int32)(unsafe.Pointer(&i[siginfoCode])), *(*int32)(unsafe.Pointer(&i[siginfoPid+8]))
	return code == cldKilled && status == int32(unix.SIGKILL)
}

// siginfoCode is the offset of si_code, and cldKilled its value for a process that a signal has ended without a core dump.
const (
	siginfoCode = 8
	cldKilled   = 2
)

// siginfoPid is the offset of si_pid: three ints, then padding to the alignment of a pointer.
const siginfoPid = (12 + unsafe.Sizeof(uintptr(0)) - 1) / unsafe.Sizeof(uintptr(0)) * unsafe.Sizeof(uintptr(0))

// killEverything kills all groups, all orphans, and every other process with a mark of this supervisor, until nothing is left. It returns false
// if something is still alive after the limit.
func (s *server) killEverything(limit time.Duration) bool {
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(time.Millisecond) {
		s.killGroups()
		children := ownChildren()
		s.mu.Lock()
		for _, pid := range children {
			// Processes are reaped with mu held only, so these are still our children, dead or alive.
			unix.Kill(pid, unix.SIGKILL)
		}
		left := len(s.procs) + len(children)
		s.mu.Unlock()
		if left > 0 {
			s.reap()
			continue
		}
		if s.Boot == "" {
			return true
		}
		if n, err := sweepOnce(startedBy(s.Boot)); err == nil && n == 0 {
			return true
		}
	}
	return false
}

// endStrays ends what an executor has started and left elsewhere, while the executor lives on.
func (s *server) endStrays(id uint64) {
	if len(s.signalStrays(id, unix.SIGKILL)) == 0 {
		s.out.put(message{Op: "done", ID: id})
		return
	}
	go func() {
		text := "processes that it has started do not end"
		for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
			s.reap()
			if len(s.signalStrays(id, unix.SIGKILL)) == 0 {
				text = ""
				break
			}
		}
		s.out.put(message{Op: "done", ID: id, Text: text})
	}()
}
