package main

import "syscall"

// childAttributes makes a node die with the test binary.
func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
