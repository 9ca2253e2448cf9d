//go:build !linux || portable

package supervisor

import (
	"fmt"
	"slices"
	"syscall"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"golang.org/x/sys/unix"
)

// frozenThreads has the start time of each process that the supervisor has stopped with SIGSTOP.
type frozenThreads map[int]int64

// freeze stops some processes of one group and their descendants. A running process can create another,
// so it must be called until it returns true. Those that have left the group keep running, because they
// would stay stopped forever if the supervisor died.
func (f frozenThreads) freeze(roots []int, _ *confine.User) (done bool, err error) {
	done = true
	pids := slices.Collect(treeOf(roots...))
	if len(pids) == maxTreeSize {
		return false, fmt.Errorf("it has %d processes or more", maxTreeSize)
	}
	table := readProcesses()
	for _, pid := range pids {
		p, isAlive := table[pid]
		isMember := slices.ContainsFunc(roots, func(root int) bool { return table[root].Group == p.Group })
		if !isAlive || !isMember || p.IsStopped {
			continue
		}
		if err := unix.Kill(pid, unix.SIGSTOP); err != nil && err != unix.ESRCH {
			return false, fmt.Errorf("stop process %d: %w", pid, err)
		}
		f[pid], done = p.Started, false
	}
	return done, nil
}

// release lets the processes continue, and empties the set.
func (f frozenThreads) release() { f.signal(unix.SIGCONT) }

// kill kills the processes, and empties the set.
func (f frozenThreads) kill() { f.signal(unix.SIGKILL) }

func (f frozenThreads) signal(signal syscall.Signal) {
	table := readProcesses()
	for pid, started := range f {
		if table[pid].Started == started { // otherwise its ID may have been reused
			unix.Kill(pid, signal)
		}
	}
	clear(f)
}
