//go:build unix

package uv

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
)

// killTree kills a process and its descendants. It stops each first, so that none starts another.
func killTree(pid int) error {
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		return os.ErrProcessDone
	}
	for _, child := range children(pid) {
		_ = killTree(child) // it may have exited
	}
	return syscall.Kill(pid, syscall.SIGKILL)
}

func children(pid int) (pids []int) {
	var text []byte
	lists := childLists(pid)
	for _, list := range lists {
		content, _ := os.ReadFile(list) // the thread may have exited
		text = append(append(text, content...), ' ')
	}
	if len(lists) == 0 {
		text, _ = exec.Command("pgrep", "-P", strconv.Itoa(pid)).Output() // it fails if there are none
	}
	for field := range strings.FieldsSeq(string(text)) {
		if child, err := strconv.Atoi(field); err == nil {
			pids = append(pids, child)
		}
	}
	return pids
}
