package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

// proc is a process that a test started.
type proc struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has exited
	err  error         // the exit error; read after done
}

// launches carries the functions that start processes.
var launches = make(chan func())

// launcher starts processes from one thread for the lifetime of the tests. The parent-death signal
// is tied to the thread that started the child, and no node may outlive the tests.
func launcher() {
	runtime.LockOSThread()
	for f := range launches {
		f()
	}
}

// launch starts a program in its own process group, with its output redirected to a file.
func launch(t *testing.T, output, dir string, argv []string, extraEnv ...string) *proc {
	t.Helper()
	return launchInNamespaces(t, 0, output, dir, argv, extraEnv...)
}

// launchInNamespaces is like launch, but uses the new namespaces given as clone(2) flags.
func launchInNamespaces(t *testing.T, namespaces uintptr, output, dir string, argv []string, extraEnv ...string) *proc {
	t.Helper()
	log, err := os.OpenFile(output, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	p := &proc{done: make(chan struct{}), cmd: &exec.Cmd{
		Path: argv[0], Args: argv, Dir: dir, Env: append(environment(), extraEnv...), Stdout: log, Stderr: log,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL, Cloneflags: namespaces},
	}}
	started := make(chan error)
	launches <- func() { started <- p.cmd.Start() }
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	go func() {
		p.err = p.cmd.Wait()
		close(p.done)
	}()
	return p
}

// environment returns this process's environment without the variables that configure the programs.
func environment() (env []string) {
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "COFLUX_") {
			env = append(env, v)
		}
	}
	return env
}

func (p *proc) pid() int { return p.cmd.Process.Pid }

func (p *proc) running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// signal sends a signal, unless the process has exited.
func (p *proc) signal(t *testing.T, s syscall.Signal) {
	t.Helper()
	if !p.running() {
		return
	}
	if err := p.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		t.Fatal(err)
	}
}

// kill kills the process with SIGKILL.
func (p *proc) kill(t *testing.T) {
	t.Helper()
	p.signal(t, syscall.SIGKILL)
	<-p.done
}

// wait waits for the process to exit and returns its exit status, or -1 if a signal killed it.
func (p *proc) wait(t *testing.T, timeout time.Duration) int {
	t.Helper()
	select {
	case <-p.done:
		return p.cmd.ProcessState.ExitCode()
	case <-time.After(timeout):
		t.Fatalf("%s (pid %d) has not exited after %s", p.cmd.Args[0], p.pid(), timeout)
		return 0
	}
}

// output is the result of a program that has exited.
type output struct {
	stdout, stderr string
	status         int
	elapsed        time.Duration
}

func (o output) String() string {
	return fmt.Sprintf("status %d after %s\nstdout: %s\nstderr: %s", o.status, o.elapsed, o.stdout, o.stderr)
}

// runBinary runs a program to completion. A program that hangs is killed and fails the test.
func runBinary(t *testing.T, dir string, env []string, timeout time.Duration, program string, args ...string) output {
	t.Helper()
	var stdout, stderr strings.Builder
	cmd := exec.Command(bin+"/"+program, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, append(environment(), env...), &stdout, &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = time.Second
	start := time.Now()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	watchdog := time.AfterFunc(timeout, func() { _ = cmd.Process.Kill() })
	_ = cmd.Wait()
	o := output{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode(), time.Since(start)}
	if !watchdog.Stop() {
		t.Fatalf("%s %s did not exit: %s", program, strings.Join(args, " "), o)
	}
	return o
}
