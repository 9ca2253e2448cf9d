//go:build !portable

package daemon

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"golang.org/x/term"
)

// RunAsInit starts this program again as a child, and returns its exit status. The first process of a
// container must reap every orphan, which a node or worker cannot do without taking the exit
// statuses of its own children.
func RunAsInit(stderr io.Writer) int {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	// In its own process group, the node gets Ctrl-C only once.
	node := &exec.Cmd{Path: "/proc/self/exe", Args: os.Args, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true, Foreground: term.IsTerminal(int(os.Stdin.Fd()))}}
	if path, err := os.Executable(); err == nil {
		node.Path = path // it determines the name of the process
	}
	if err := node.Start(); err != nil {
		fmt.Fprintln(stderr, "cannot start the main process:", err)
		return exitFailed
	}
	exited := make(chan int, 1)
	go reap(node.Process.Pid, exited)
	for status := -1; ; {
		select {
		case s := <-signals:
			if status >= 0 {
				return status
			}
			_ = node.Process.Signal(s) // it may just have exited
		case status = <-exited:
			if status != exitRemoved {
				return status
			}
			// The container's runtime would restart the node regardless of the exit status.
			fmt.Fprintln(stderr, "This container will stay idle until it is stopped.")
		}
	}
}

// reap waits for all children, and sends the exit status of one of them, as a shell reports it.
func reap(pid int, exited chan<- int) {
	for {
		var status syscall.WaitStatus
		switch child, err := syscall.Wait4(-1, &status, 0, nil); {
		case err == syscall.ECHILD:
			return
		case child == pid && status.Signaled():
			exited <- 128 + int(status.Signal())
		case child == pid:
			exited <- status.ExitStatus()
		}
	}
}
