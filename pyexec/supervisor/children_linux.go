//go:build !portable

package supervisor

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// children lists the supervisor's children more cheaply than ownChildren. It reads only the main
// thread's children, because that thread starts all processes, and orphans are reparented to the
// first living thread of a subreaper. As in ownChildren, the list is accepted once two consecutive
// reads agree.
func (s *server) children() []int {
	if s.childList < 0 {
		return ownChildren()
	}
	prev := readChildren(s.childList)
	for range 20 {
		current := readChildren(s.childList)
		if slices.Equal(prev, current) {
			break
		}
		prev = current
	}
	return prev
}

// readChildren reads a children file from the beginning.
func readChildren(fd int) (pids []int) {
	buf := make([]byte, 4096)
	n, pid := 0, 0
	for off := int64(0); ; off += int64(n) {
		if n, _ = unix.Pread(fd, buf, off); n <= 0 {
			return pids
		}
		for _, c := range buf[:n] {
			if c != ' ' {
				pid = 10*pid + int(c-'0')
				continue
			}
			pids, pid = append(pids, pid), 0
		}
	}
}

// ownChildren lists the children of every thread of this process. The kernel may omit a child if
// another one exits during the read, so the list is accepted once two reads agree.
func ownChildren() []int {
	prev := childrenIn("/proc/self/")
	for range 20 {
		current := childrenIn("/proc/self/")
		if slices.Equal(prev, current) {
			break
		}
		prev = current
	}
	return prev
}

// childrenIn lists the children of every thread of the process whose /proc directory is dir.
func childrenIn(dir string) []int {
	tasks, err := os.ReadDir(dir + "task")
	if err != nil {
		return nil
	}
	var pids []int
	for _, t := range tasks {
		b, err := os.ReadFile(dir + "task/" + t.Name() + "/children")
		if err != nil {
			continue
		}
		for _, f := range strings.Fields(string(b)) {
			if pid, err := strconv.Atoi(f); err == nil {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

func childrenOf(pid int) []int { return childrenIn(procDir(pid)) }

func (s *server) canListChildren() bool { return s.childList >= 0 }
