package uv

import (
	"os/exec"
	"strconv"
)

// killTree kills a process and its descendants.
func killTree(pid int) error {
	return exec.Command("taskkill", "/T", "/F", "/PID", strconv.Itoa(pid)).Run()
}
