package main

import (
	"runtime"
	"syscall"
	"testing"
)

// childAttributes makes a node die with the test binary. That signal is tied to the thread that starts
// the node, so the test reserves its thread. Otherwise another test could end it.
func childAttributes(t *testing.T) *syscall.SysProcAttr {
	runtime.LockOSThread()
	t.Cleanup(runtime.UnlockOSThread)
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}
