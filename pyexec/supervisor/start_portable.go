//go:build !linux || portable

package supervisor

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"syscall"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// group is the process group of an executor. Processes that leave it are no longer tracked.
type group struct {
	leader int
	// watchdog is a member that kills the group if the supervisor dies. It also keeps the group's ID
	// from being reused after the leader has been reaped. It is 0 if the leader exited before it joined.
	watchdog int
	reasons  *os.File // see notify
}

// watchdogScript waits for EOF on the lifeline. It runs in a shell, so that killing this program's
// processes by name does not end it too.
const watchdogScript = `trap '' HUP INT QUIT TERM USR1 USR2; read _; kill -s KILL 0`

// exec starts a process in its own process group. It runs on the thread that starts processes, with
// mu held.
func (s *server) exec(id uint64, argv, env []string, dir string, files []uintptr, limits confine.Limits) (int, error) {
	program, argv, err := limits.Command(argv)
	if err != nil {
		return 0, err
	}
	reader, reasons, err := os.Pipe()
	if err != nil {
		return 0, err
	}
	defer reader.Close()
	env = append(env, reasonsEnv+"="+strconv.Itoa(len(files)))
	pid, err := syscall.ForkExec(program, argv, &syscall.ProcAttr{
		Dir: dir, Env: mergeEnv(os.Environ(), env), Files: append(files, reader.Fd()),
		Sys: &syscall.SysProcAttr{Setpgid: true},
	})
	if err != nil {
		reasons.Close()
		return 0, err
	}
	g := &group{leader: pid, reasons: reasons}
	if err := s.secure(g); err != nil {
		unix.Kill(-pid, unix.SIGKILL)
		s.closeGroup(g)
		return 0, err
	}
	s.procs[pid], s.groups[id] = id, g
	return pid, nil
}

// secure makes sure that a new group does not outlive the supervisor.
func (s *server) secure(g *group) error {
	watchdog, err := syscall.ForkExec("/bin/sh", []string{"sh", "-c", watchdogScript}, &syscall.ProcAttr{
		Dir: "/", Files: []uintptr{s.lifeline.Fd()}, Sys: &syscall.SysProcAttr{Setpgid: true, Pgid: g.leader},
	})
	if errors.Is(err, syscall.EPERM) { // the group is already empty
		return nil
	}
	if err != nil {
		return fmt.Errorf("start /bin/sh to watch it: %w", err)
	}
	g.watchdog = watchdog
	return recordGroup(s.Scratch, s.Boot, g.leader)
}

func (s *server) closeGroup(g *group) {
	g.reasons.Close()
	forgetGroup(s.Scratch, g.leader)
}

func (s *server) afterStart(pid int) { unix.Setpriority(unix.PRIO_PROCESS, pid, s.nice) }

// orphans returns the members whose parents have exited, apart from the leader and the watchdog.
func (g *group) orphans(table processTable) (pids []int) {
	for pid, p := range table {
		isOurs := pid == g.leader || pid == g.watchdog
		if p.Group == g.leader && !isOurs && table[p.Parent].Group != g.leader {
			pids = append(pids, pid)
		}
	}
	slices.Sort(pids)
	return pids
}
