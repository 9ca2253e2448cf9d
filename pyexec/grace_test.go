package pyexec

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// startWithGrace starts a task that records when it receives SIGTERM, with the given grace period,
// and returns the execution and its process ids.
func startWithGrace(t *testing.T, setMode func(*Config), grace time.Duration, behavior string, timeout time.Duration) (*engine, *testHost, string, []int) {
	t.Helper()
	e := newEngine(t, func(c *Config) { setMode(c); c.Modules, c.KillGrace = []string{"flood"}, grace })
	dir := t.TempDir()
	h := e.start(protocol.Job{Module: "flood", Target: "record_sigterm", Arguments: values(t, dir, behavior), Timeout: timeout})
	return e, h, dir, waitPids(t, filepath.Join(dir, "pids"))
}

func signaled(dir string) (task, child bool) {
	_, taskErr := os.Stat(filepath.Join(dir, "task"))
	_, childErr := os.Stat(filepath.Join(dir, "child"))
	return taskErr == nil, childErr == nil
}

// Without a grace period, a task does not receive SIGTERM.
func TestNoGrace(t *testing.T) { forEachMode(t, noGrace) }

func noGrace(t *testing.T, setMode func(*Config)) {
	e, h, dir, pids := startWithGrace(t, setMode, 0, "exit_on_sigterm", 0)
	e.pool.Kill(h.id)
	if h.wait(t).summary() != "terminated" {
		t.Error(h.summary())
	}
	if task, child := signaled(dir); task || child {
		t.Errorf("signaled: task %t, child %t", task, child)
	}
	for _, pid := range pids {
		if running(pid) {
			t.Errorf("process %d is alive after Terminated", pid)
		}
	}
}

// With a grace period, a cancellation or a timeout sends SIGTERM to the task and its process group,
// and gives them time to exit.
func TestGracePeriodIsHonored(t *testing.T) { forEachMode(t, gracePeriodIsHonored) }

func gracePeriodIsHonored(t *testing.T, setMode func(*Config)) {
	for name, timeout := range map[string]time.Duration{"kill": 0, "timeout": 8 * time.Second} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e, h, dir, pids := startWithGrace(t, setMode, time.Hour, "exit_on_sigterm", timeout)
			want := "terminated"
			if timeout == 0 {
				e.pool.Kill(h.id)
				e.pool.Kill(h.id) // a second request does not change the grace period
			} else {
				want = "terminated timeout"
			}
			if h.wait(t).summary() != want {
				t.Error(h.summary())
			}
			if task, child := signaled(dir); !task || !child {
				t.Errorf("signaled: task %t, child %t", task, child)
			}
			for _, pid := range pids {
				if running(pid) {
					t.Errorf("process %d is alive after Terminated", pid)
				}
			}
		})
	}
}

// A task that ignores SIGTERM is killed with all its processes when the grace period ends.
func TestGracePeriodExpires(t *testing.T) { forEachMode(t, gracePeriodExpires) }

func gracePeriodExpires(t *testing.T, setMode func(*Config)) {
	const grace = 5 * time.Second // enough for the child to report on a busy machine
	e, h, dir, pids := startWithGrace(t, setMode, grace, "ignore_sigterm", 0)
	start := time.Now()
	e.pool.Kill(h.id)
	if h.wait(t).summary() != "terminated" {
		t.Error(h.summary())
	}
	if elapsed := time.Since(start); elapsed < grace {
		t.Errorf("ended after %s, the grace period is %s", elapsed, grace)
	}
	if task, child := signaled(dir); !task || !child {
		t.Errorf("signaled: task %t, child %t", task, child)
	}
	for _, pid := range pids {
		if running(pid) {
			t.Errorf("process %d is alive after Terminated", pid)
		}
	}
}

// Processes that a function leaves running receive SIGTERM after it returns, and are listed in the
// log. Processes that exit on their own are not listed.
func TestLeftRunning(t *testing.T) { forEachMode(t, leftRunning) }

func leftRunning(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, func(c *Config) { setMode(c); c.Modules, c.KillGrace = []string{"flood"}, time.Hour })
	dir := t.TempDir()
	h := e.start(protocol.Job{Module: "flood", Target: "leave_processes_running", Arguments: values(t, dir)})
	pids := waitPids(t, filepath.Join(dir, "pids"))
	if h.wait(t); h.res == nil || h.res.Error != nil {
		t.Fatalf("%+v, logs %q", h.res, h.logs)
	}
	for _, pid := range pids {
		if running(pid) {
			t.Errorf("process %d is alive after its execution", pid)
		}
	}
	logs := strings.Join(h.logs, "\n")
	for _, name := range []string{"same_group", "detached"} {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			t.Errorf("%s did not receive SIGTERM: %v", name, err)
		}
		if !strings.Contains(logs, name+".ready") {
			t.Errorf("%s is not listed in the log: %s", name, logs)
		}
	}
	if !strings.Contains(logs, "a forked process") || strings.Contains(logs, "import") {
		t.Errorf("the forked process is not listed in the log: %s", logs)
	}
	if strings.Contains(logs, "sleep 0.05") {
		t.Errorf("a process that exited on its own is listed in the log: %s", logs)
	}
}

// Fencing kills processes immediately, even during a grace period.
func TestFenceIgnoresGracePeriod(t *testing.T) { forEachMode(t, fenceIgnoresGracePeriod) }

func fenceIgnoresGracePeriod(t *testing.T, setMode func(*Config)) {
	for name, fence := range map[string]func(*Pool){
		"KillAll":           func(p *Pool) { p.KillAll() },
		"deadline":          func(p *Pool) { p.AliveUntil(supervisor.Boottime() + int64(50*time.Millisecond)) },
		"supervisor killed": func(p *Pool) { p.supervision.supervisor.Kill() },
		"Stop":              func(p *Pool) { p.Stop(t.Context()) },
	} {
		for _, inGracePeriod := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				e, h, dir, pids := startWithGrace(t, setMode, time.Hour, "ignore_sigterm", 0)
				if inGracePeriod {
					e.pool.Kill(h.id)
					for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(time.Millisecond) {
						if task, child := signaled(dir); task && child {
							break
						}
						if time.Now().After(deadline) {
							t.Fatal("the processes were not signaled")
						}
					}
				}
				fence(e.pool)
				if h.wait(t); h.endState != "lost" {
					t.Errorf("ended as %q", h.summary())
				}
				if _, ok := waitAllExited(pids, 5*time.Second); !ok {
					t.Error("a process survived fencing")
				}
				if task, _ := signaled(dir); task != inGracePeriod {
					t.Errorf("signaled: %t", task)
				}
			})
		}
	}
}

// Tasks do not inherit the supervisor's ignored signals, so they can terminate the processes that
// they start.
func TestSubprocessesCanBeTerminated(t *testing.T) { forEachMode(t, subprocessesCanBeTerminated) }

func subprocessesCanBeTerminated(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, func(c *Config) { setMode(c); c.Modules = []string{"flood"} })
	if h := e.start(protocol.Job{Module: "flood", Target: "terminate"}).wait(t); h.summary() != "terminated [-1,-2,-15]" {
		t.Error(h.summary())
	}
}
