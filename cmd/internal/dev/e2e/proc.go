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

// Proc is a process that a test started.
type Proc struct {
	Cmd  *exec.Cmd
	Done chan struct{} // closed when the process has exited
	Err  error         // the exit error; read after done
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

// Launch starts a program in its own process group, with its output redirected to a file.
func Launch(t *testing.T, output, dir string, argv []string, extraEnv ...string) *Proc {
	t.Helper()
	return LaunchInNamespaces(t, 0, output, dir, argv, extraEnv...)
}

// LaunchInNamespaces is like Launch, but uses the new namespaces given as clone(2) flags.
func LaunchInNamespaces(t *testing.T, namespaces uintptr, output, dir string, argv []string, extraEnv ...string) *Proc {
	t.Helper()
	log, err := os.OpenFile(output, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	p := &Proc{Done: make(chan struct{}), Cmd: &exec.Cmd{
		Path: argv[0], Args: argv, Dir: dir, Env: append(Environment(), extraEnv...), Stdout: log, Stderr: log,
		SysProcAttr: launchAttributes(namespaces),
	}}
	started := make(chan error)
	launches <- func() { started <- p.Cmd.Start() }
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	go func() {
		p.Err = p.Cmd.Wait()
		close(p.Done)
	}()
	return p
}

// Environment returns this process's environment without the variables that configure the programs.
func Environment() (env []string) {
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "COFLUX_") {
			env = append(env, v)
		}
	}
	return env
}

func (p *Proc) PID() int { return p.Cmd.Process.Pid }

func (p *Proc) Running() bool {
	select {
	case <-p.Done:
		return false
	default:
		return true
	}
}

// Signal sends a signal, unless the process has exited.
func (p *Proc) Signal(t *testing.T, s syscall.Signal) {
	t.Helper()
	if !p.Running() {
		return
	}
	if err := p.Cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		t.Fatal(err)
	}
}

// Kill kills the process with SIGKILL.
func (p *Proc) Kill(t *testing.T) {
	t.Helper()
	p.Signal(t, syscall.SIGKILL)
	<-p.Done
}

// Wait waits for the process to exit and returns its exit status, or -1 if a signal killed it.
func (p *Proc) Wait(t *testing.T, timeout time.Duration) int {
	t.Helper()
	select {
	case <-p.Done:
		return p.Cmd.ProcessState.ExitCode()
	case <-time.After(timeout):
		t.Fatalf("%s (pid %d) has not exited after %s", p.Cmd.Args[0], p.PID(), timeout)
		return 0
	}
}

// Output is the result of a program that has exited.
type Output struct {
	Stdout, Stderr string
	Status         int
	Elapsed        time.Duration
}

func (o Output) String() string {
	return fmt.Sprintf("status %d after %s\nstdout: %s\nstderr: %s", o.Status, o.Elapsed, o.Stdout, o.Stderr)
}

// RunBinary runs a program to completion. A program that hangs is killed and fails the test.
func RunBinary(t *testing.T, dir string, env []string, timeout time.Duration, program string, args ...string) Output {
	t.Helper()
	var stdout, stderr strings.Builder
	cmd := exec.Command(Bin+"/"+program, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, append(Environment(), env...), &stdout, &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = time.Second
	start := time.Now()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	watchdog := time.AfterFunc(timeout, func() { _ = cmd.Process.Kill() })
	_ = cmd.Wait()
	o := Output{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode(), time.Since(start)}
	if !watchdog.Stop() {
		t.Fatalf("%s %s did not exit: %s", program, strings.Join(args, " "), o)
	}
	return o
}
