//go:build !portable

package supervisor

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// exec starts a process in its own process group. It runs on the thread that starts processes, with
// mu held.
func (s *server) exec(id uint64, argv, env []string, dir string, files []uintptr, limits confine.Limits) (int, error) {
	attr := &syscall.ProcAttr{
		Dir: dir, Env: mergeEnv(os.Environ(), env), Files: files,
		Sys: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL},
	}
	if prevMark, err := setMark(0, markOf(s.Boot, id)); err == nil { // inherited, so the child is never unmarked
		defer setMark(0, prevMark)
	}
	program := argv[0]
	if s.User != nil {
		program, argv = confine.RunAs{User: s.User, Parent: os.Getpid(), Files: len(files), Nice: s.nice, OOM: s.oomScoreAdj, Limits: limits}.Command(argv)
	}
	pid, err := syscall.ForkExec(program, argv, attr)
	if err == nil {
		s.procs[pid] = id
	}
	if err == nil && s.User == nil {
		limits.Apply(pid)
	}
	return pid, err
}

func (s *server) afterStart(pid int) {
	unix.Setpriority(unix.PRIO_PROCESS, pid, s.nice)
	os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", pid), []byte(strconv.Itoa(s.oomScoreAdj)), 0) // raising it is always allowed
	s.Groups.AddShared(pid)
	s.watch(pid)
}

// leaveProcesses keeps an executor from using up the processes of the node's own user.
func (s *server) leaveProcesses(pid int) {
	if s.Reserves.Enabled && s.User == nil {
		confine.LeaveProcesses(pid)
	}
}

// readInt returns the number in a file, or 0 if there is none.
func readInt(file string) int {
	b, _ := os.ReadFile(file)
	n, _ := strconv.Atoi(strings.TrimSpace(string(b)))
	return n
}
