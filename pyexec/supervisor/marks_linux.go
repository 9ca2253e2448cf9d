//go:build !portable

package supervisor

import (
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// A process's mark identifies the executor that started it. Programs such as timeout create their
// own process group, daemons create a session, and env -i clears the environment, but every process
// inherits the file lock limit, which Linux has not enforced since version 2.4. The mark is stored
// in the soft limit, because the soft limit can always be changed again. Where it cannot be set,
// stray processes live until the supervisor exits.

// markOf returns the mark of an executor and its descendants. The marks of fork servers are above
// 1<<62.
func markOf(boot string, id uint64) uint64 {
	return id&forkServerIDBase | bootMark(boot)<<32 | id&(1<<32-1)
}

// bootMark returns the 30 bits of the mark that all processes of a supervisor share.
func bootMark(boot string) uint64 {
	h := fnv.New32a()
	h.Write([]byte(boot))
	return uint64(h.Sum32() >> 2)
}

// readMark returns the mark of a process, which may be a zombie. ESRCH means that the process was
// reaped.
func readMark(pid int) (uint64, error) {
	var locks unix.Rlimit
	err := unix.Prlimit(pid, unix.RLIMIT_LOCKS, nil, &locks)
	if err == unix.EPERM { // it runs as another user
		return readLockLimit(pid)
	}
	return locks.Cur, err
}

// readLockLimit reads the file lock limit from a world-readable file in /proc.
func readLockLimit(pid int) (uint64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/limits", pid))
	if err != nil {
		return 0, unix.ESRCH
	}
	_, rest, _ := strings.Cut(string(text), "Max file locks")
	soft, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
	if soft == "unlimited" {
		return unix.RLIM_INFINITY, nil
	}
	return strconv.ParseUint(soft, 10, 64)
}

// setMark sets the mark of a process (0 means this one) and returns the previous mark.
func setMark(pid int, mark uint64) (uint64, error) {
	var locks unix.Rlimit
	if err := unix.Prlimit(pid, unix.RLIMIT_LOCKS, nil, &locks); err != nil {
		return 0, err
	}
	prev := locks.Cur
	locks.Cur = mark
	return prev, unix.Prlimit(pid, unix.RLIMIT_LOCKS, &locks, nil)
}

// CheckMarkSupport returns an error if processes cannot be marked, in which case processes that
// leave their executor's process group may outlive the executor.
func CheckMarkSupport() error {
	var locks unix.Rlimit
	if err := unix.Prlimit(0, unix.RLIMIT_LOCKS, nil, &locks); err != nil {
		return err
	}
	if locks.Max < 1<<63 {
		return errors.New("a hard limit is set (ulimit -Hx)")
	}
	return unix.Prlimit(0, unix.RLIMIT_LOCKS, &locks, nil)
}

// startedBy returns a function that reports whether a process descends from the supervisor with the
// given boot ID.
func startedBy(boot string) func(pid int) bool {
	return func(pid int) bool {
		mark, err := readMark(pid)
		return err == nil && mark != unix.RLIM_INFINITY && mark>>32&(1<<30-1) == bootMark(boot) || bootEnvMatches(pid, func(b string) bool { return b == boot })
	}
}
