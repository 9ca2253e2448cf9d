//go:build !portable

package uv

import (
	"fmt"
	"path/filepath"
)

// childLists returns the files in which the kernel lists the children of a process.
func childLists(pid int) []string {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // the pattern is valid
	return lists
}
