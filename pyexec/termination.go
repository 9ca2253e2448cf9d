package pyexec

import (
	"fmt"
	"strings"
	"time"
)

// exitTimeout is how long a process may take to exit on its own, beyond the time that the SDK
// allows for work still running in it.
const exitTimeout = 5 * time.Second

func (e *executor) kill() { e.proc.Kill() }

// terminate stops a process without unwinding its function, with SIGTERM and, after
// Config.KillGrace, SIGKILL.
func (e *executor) terminate() { e.proc.Terminate() }

// closeInput stops a process that is waiting to exit, such as the process of a suspended execution.
// The process reads the pending replies, then EOF, and exits. If that takes too long, it is killed.
func (e *executor) closeInput() {
	e.replies.finish()
	e.killAfter(exitTimeout, e.kill)
}

// killAfter schedules kill to run after timeout, replacing any earlier timer.
func (e *executor) killAfter(timeout time.Duration, kill func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.dead {
		return
	}
	if e.timer != nil {
		e.timer.Stop()
	}
	e.timer = time.AfterFunc(timeout, kill)
}

// allowExit gives the process time to exit on its own after a result, then kills it. Unless the
// interpreter is blocked, the SDK has already terminated the process by then and logged what was
// still running.
func (e *executor) allowExit(x *execution, linger time.Duration) {
	e.replies.close()
	timeout := linger + exitTimeout
	e.killAfter(timeout, func() {
		x.output(logWarning, fmt.Sprintf("the process was still running exit handlers %s after the result and was killed", timeout))
		e.kill()
	})
}

// logLeftRunning logs the processes that the execution left running. They were terminated with it.
func (x *execution) logLeftRunning(commands []string) {
	if len(commands) == 0 {
		return
	}
	for i, command := range commands {
		if first, _, _ := strings.Cut(launcher, ":"); strings.Contains(command, first) {
			commands[i] = "a forked process"
		}
	}
	x.output(logWarning, fmt.Sprintf("still running at the end of this execution, and terminated with it: %s. Make the function wait for the processes it starts. Anything that must keep running should run separately on the machine, for example as a service.",
		strings.Join(commands, "; ")))
}
