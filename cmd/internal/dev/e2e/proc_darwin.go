package e2e

import "syscall"

// launchAttributes cannot tie a process to the tests, so it survives if they crash.
func launchAttributes(uintptr) *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
