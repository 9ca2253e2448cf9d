package pyexec

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// processState is the process state that a call to reuse.act observes.
type processState struct {
	PID      int      `json:"pid"`
	Calls    int      `json:"calls"`
	Files    []string `json:"files"`
	Variable *string  `json:"variable"`
	Secret   *string  `json:"secret"`
	Timer    float64  `json:"timer"`
	Handler  bool     `json:"handler"`
	Note     string   `json:"note"`
	Number   float64  `json:"number"`
}

func newReuseEngine(t *testing.T, setMode func(*Config)) *engine {
	return newEngine(t, func(c *Config) { c.Modules, c.MaxIdle = []string{"reuse"}, 4; setMode(c) })
}

func (e *engine) act(job protocol.Job, args ...any) (processState, *testHost) {
	e.t.Helper()
	job.Module, job.Target, job.Arguments = "reuse", "act", values(e.t, args...)
	h := e.start(job).wait(e.t)
	var state processState
	if h.value == nil || string(h.value) == "null" {
		return state, h
	}
	var text string
	if err := errors.Join(json.Unmarshal(h.value, &text), json.Unmarshal([]byte(text), &state)); err != nil || state.PID < 2 {
		e.t.Fatalf("%s: %v", h.value, err)
	}
	return state, h
}

// mustDiscover discovers the targets of the module, unless that was already done, and returns e.
func (e *engine) mustDiscover() *engine {
	e.t.Helper()
	if _, err := e.pool.Catalog.Discover(e.t.Context()); err != nil {
		e.t.Fatal(err)
	}
	return e
}

// A process is reused for the next call, which sees the same process state as the first call did.
// It is not reused if the previous call left something behind.
func TestReusedProcesses(t *testing.T) { forEachMode(t, reusedProcesses) }

func reusedProcesses(t *testing.T, setMode func(*Config)) {
	for action, c := range map[string]struct {
		reused bool
		reason string // expected in the log
	}{
		"":            {reused: true},
		"dirty_state": {reused: true},
		"run_program": {reused: true},
		"call":        {reused: true},
		"exit":        {},
		"fail":        {},
		"thread":      {reason: "this call left threads running (idler)"},
		"process":     {reason: "this call left processes running"},
	} {
		t.Run(action, func(t *testing.T) {
			t.Parallel()
			e := newReuseEngine(t, setMode).mustDiscover()
			first, _ := e.act(protocol.Job{})
			second, h := e.act(protocol.Job{}, action)
			if second.PID != first.PID && h.res.Error == nil && action != "exit" || !strings.HasPrefix(h.logs[0], "1 call 2") {
				t.Fatalf("first call: %+v, second call: %+v, %q", first, second, h.logs)
			}
			third, _ := e.act(protocol.Job{})
			if action == "call" {
				third, _ = e.act(protocol.Job{}) // the other process was the most recently used
			}
			if (third.PID == first.PID) != c.reused || len(third.Files) > 0 || third.Variable != nil || third.Timer != 0 || !third.Handler || third.Note != "none" || third.Number == 0.13436424411240122 {
				t.Errorf("after %q: %+v", action, third)
			}
			if !strings.Contains(strings.Join(h.logs, "\n"), c.reason) {
				t.Errorf("logs = %q", h.logs)
			}
		})
	}
}

// A late message about one execution does not affect another execution in the same process.
func TestLateMessagesForReusedProcesses(t *testing.T) {
	t.Parallel()
	e := newReuseEngine(t, func(c *Config) { c.Executor = modePreloaded })
	first := e.start(protocol.Job{Module: "reuse", Target: "act", Arguments: values(t, "wait", []any{0.3})})
	for first.pid(e.pool) == 0 {
		time.Sleep(time.Millisecond)
	}
	e.pool.mu.Lock()
	previous := e.pool.table.executions[first.id]
	e.pool.mu.Unlock()
	e.pool.Extend(first.id, time.Hour)
	first.wait(t)
	second := e.start(protocol.Job{Module: "reuse", Target: "act", Arguments: values(t, "wait", []any{600})})
	for second.pid(e.pool) == 0 || previous.exec.isRunning(previous) {
		select {
		case <-second.ended:
			t.Fatalf("the execution ended early: %+v; previous execution: %+v", second.res.Error, first.res)
		case <-time.After(time.Millisecond):
		}
	}
	for logged := 0; logged == 0; time.Sleep(time.Millisecond) { // a job that the process has not read yet would survive the process's exit
		second.mu.Lock()
		logged = len(second.logs)
		second.mu.Unlock()
	}
	previous.kill(false)
	previous.kill(true)
	previous.expire()
	previous.exec.lease(previous, time.Hour)
	if second.pid(e.pool) != previous.exec.proc.PID() {
		t.Fatal("the executions ran in different processes")
	}
	select {
	case <-second.ended:
		t.Fatalf("the other execution was killed: %s", second.summary())
	case <-time.After(200 * time.Millisecond):
	}
	e.pool.AliveUntil(supervisor.Boottime() + int64(50*time.Millisecond))
	if second.wait(t).summary() != "lost" {
		t.Errorf("the execution inherited the previous execution's lease: %s", second.summary())
	}
}

func (e *executor) isRunning(x *execution) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.execution == x
}

// An execution is not lost if an idle process dies before reading its job.
func TestReusedProcessDiesBetweenCalls(t *testing.T) {
	t.Parallel()
	e := newReuseEngine(t, func(c *Config) { c.Executor = modePreloaded })
	first, h := e.act(protocol.Job{})
	if first.PID == 0 { // pid 0 would stop this process
		t.Fatalf("%+v", h.res)
	}
	if err := unix.Kill(first.PID, unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	for stopped := false; !stopped; time.Sleep(time.Millisecond) { // until it has stopped, it may still read the job
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", first.PID))
		if err != nil {
			t.Fatal(err)
		}
		stopped = strings.Contains(string(stat), ") T ")
	}
	h = e.start(protocol.Job{Module: "reuse", Target: "act"})
	for h.pid(e.pool) != first.PID {
		time.Sleep(time.Millisecond)
	}
	time.Sleep(50 * time.Millisecond) // the job is in the pipe
	if err := unix.Kill(first.PID, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if h.wait(t).res.Error != nil {
		t.Errorf("%+v", h.res.Error)
	}
}

// Only executions that may see each other's memory share a process, and the resources of an idle
// process are freed for others that need them.
func TestProcessSharingRules(t *testing.T) {
	t.Parallel()
	e := newReuseEngine(t, func(c *Config) { c.Executor = modePreloaded })
	secret := func(value string) protocol.Job { return protocol.Job{Secrets: map[string]string{"SECRET": value}} }
	first, _ := e.act(secret("a"))
	other, _ := e.act(secret("b"))
	noSecret, _ := e.act(protocol.Job{})
	repeated, _ := e.act(secret("a"))
	if first.PID == other.PID || noSecret.PID == first.PID || noSecret.PID == other.PID || noSecret.Secret != nil || repeated.PID != first.PID || *repeated.Secret != "a" {
		t.Errorf("%+v %+v %+v %+v", first, other, noSecret, repeated)
	}
	pid := func(target string) string {
		return string(e.start(protocol.Job{Module: "reuse", Target: target}).wait(t).value)
	}
	if a, b, c, d := pid("max_three_calls"), pid("max_three_calls"), pid("max_three_calls"), pid("max_three_calls"); a != b || b != c || c == d {
		t.Errorf("three calls: %s %s %s %s", a, b, c, d)
	}
	if a, b := pid("bounded"), pid("bounded"); a == b {
		t.Error("the CPU time of one call counts against the next one")
	}
	if a, b, c, d := pid("needs_gpu"), pid("needs_gpu"), pid("also_needs_gpu"), pid("needs_gpu"); a != b || b == c || d == a {
		t.Errorf("PIDs of tasks with resource requirements: %s %s %s %s", a, b, c, d)
	}
}

// Idle processes exit when there are too many, after the idle timeout, and when their code is
// replaced.
func TestIdleProcessesExit(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(text string) {
		if err := os.WriteFile(filepath.Join(dir, "reusable.py"), []byte("import os\nfrom coflux import task\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	definition := "@task(reuse_process=True)\ndef pid():\n    return os.getpid()\n"
	write(definition)
	e := newEngine(t, func(c *Config) {
		c.Path, c.Modules, c.MaxIdle, c.Executor = []string{dir}, []string{"reusable"}, 2, modePreloaded
	}, func(p *Pool) { p.reuse.idleTimeout = time.Second })
	call := func(secret string) int {
		n, _ := strconv.Atoi(string(e.start(protocol.Job{Module: "reusable", Target: "pid", Secrets: map[string]string{"S": secret}}).wait(t).value))
		return n
	}
	waitExited := func(pid int) {
		t.Helper()
		for deadline := time.Now().Add(10 * time.Second); unix.Kill(pid, 0) != unix.ESRCH; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("an idle process did not exit")
			}
		}
	}
	a := call("a")
	call("b")
	call("c")
	waitExited(a)
	waitExited(call("d"))
	old := call("e")
	write(definition + "# changed\n")
	if e.mustDiscover(); call("e") == old {
		t.Error("new code runs in an old process")
	}
	waitExited(old)
}

// Processes beyond MaxIdle stay available for a moment, so that a burst does not keep replacing
// them.
func TestExcessIdleProcesses(t *testing.T) {
	t.Parallel()
	for _, timeout := range []time.Duration{time.Hour, 20 * time.Millisecond} {
		dir := source(t, map[string]string{"m.py": "import os\nfrom coflux import task\n\n@task(reuse_process=True)\ndef pid():\n    return os.getpid()\n"})
		e := newEngine(t, func(c *Config) {
			c.Path, c.Modules, c.MaxIdle, c.Executor = []string{dir}, []string{"m"}, 1, modePreloaded
		}, func(p *Pool) { p.reuse.excessIdleTimeout = timeout })
		call := func(secret string) int {
			n, _ := strconv.Atoi(string(e.start(protocol.Job{Module: "m", Target: "pid", Secrets: map[string]string{"S": secret}}).wait(t).value))
			return n
		}
		oldest, older, newest := call("a"), call("b"), call("c")
		if timeout == time.Hour {
			if call("a") != oldest {
				t.Error("an excess process was stopped immediately")
			}
			continue
		}
		for deadline := time.Now().Add(10 * time.Second); unix.Kill(oldest, 0) == nil || unix.Kill(older, 0) == nil; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("an excess process did not exit")
			}
		}
		if call("c") != newest {
			t.Error("the most recently used process was stopped")
		}
	}
}
