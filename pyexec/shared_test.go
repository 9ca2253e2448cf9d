package pyexec

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

func newSharingEngine(t *testing.T, setMode func(*Config)) *engine {
	return newEngine(t, func(c *Config) { c.Modules, c.MaxIdle, c.KillGrace = []string{"sharing"}, 4, time.Second; setMode(c) }).mustDiscover()
}

func (e *engine) share(job protocol.Job, action string, args ...any) *testHost {
	job.Module, job.Target, job.MayShare, job.Arguments = "sharing", "act", true, values(e.t, action, append([]any{}, args...))
	return e.start(job)
}

// readyPID waits until an action has started, and returns the ID of its process.
func (h *testHost) readyPID(t *testing.T) (pid int) {
	t.Helper()
	fmt.Sscanf(h.awaitPrinted(t, "ready").printed(), "ready %d", &pid)
	return pid
}

// barrier returns a file that actions wait on, and a function that removes it.
func barrier(t *testing.T) (path string, release func()) {
	path = filepath.Join(t.TempDir(), "barrier")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return path, func() { os.Remove(path) }
}

func (h *testHost) expectHeld(t *testing.T) {
	t.Helper()
	h.expectEnd(t, `terminated "imported"`, `ready \d+,step `+strings.Split(h.id, ":")[1]+",done")
}

func TestCallsShareProcesses(t *testing.T) { forEachMode(t, callsShareProcesses) }

func callsShareProcesses(t *testing.T, setMode func(*Config)) {
	e := newSharingEngine(t, setMode)
	path, release := barrier(t)
	var hosts []*testHost
	for range 9 {
		hosts = append(hosts, e.share(protocol.Job{}, "hold", path))
	}
	secret := e.share(protocol.Job{Secrets: map[string]string{"KEY": "x"}}, "hold", path)
	own := e.start(protocol.Job{Module: "sharing", Target: "act", Arguments: values(t, "hold", []any{path})})
	calls := map[int]int{}
	for _, h := range hosts {
		calls[h.readyPID(t)]++
	}
	if len(calls) != 3 || calls[secret.readyPID(t)] > 0 || calls[own.readyPID(t)] > 0 {
		t.Errorf("the calls per process are %v; the others are in %d and %d", calls, secret.readyPID(t), own.readyPID(t))
	}
	if busy, _, _ := e.pool.Processes(); busy != 5 {
		t.Errorf("%d processes are busy", busy)
	}
	release()
	for _, h := range hosts {
		h.expectHeld(t)
	}
	var pid int
	if fmt.Sscan(string(e.share(protocol.Job{}, "pid").wait(t).value), &pid); calls[pid] == 0 {
		t.Errorf("a later call got the new process %d", pid)
	}
}

// Whatever a call does, short of crashing, the call beside it is not affected.
func TestOutcomesOfSharedCalls(t *testing.T) {
	t.Parallel()
	e := newSharingEngine(t, func(*Config) {})
	for _, c := range []struct {
		action       string
		args         []any
		job          protocol.Job
		summary, log string
	}{
		{action: "fail", summary: "builtins.ValueError no sharing.py:act sharing.py:fail$"},
		{action: "leave", args: []any{0}, summary: "terminated null"},
		{action: "leave", args: []any{2}, summary: "SystemExit 2"},
		{action: "leave_from_task", summary: "SystemExit 3"},
		{action: "call", summary: `\[2,4,true\]`},
		{action: "call_and_block", summary: "RuntimeError this wait would block .*await task.submit"},
		{action: "write_stream", summary: "cannot use streams"},
		{action: "collect_files", summary: "result.txt is in the working directory"},
		{action: "read_state", summary: "State may have to wait"},
		{action: "change_directory", summary: "null", log: "has changed the working directory"},
		{action: "read_clock", job: protocol.Job{History: &protocol.History{}}, summary: `now\(\) cannot be replayed: act has share_process`},
		{action: "call", job: protocol.Job{History: &protocol.History{}}, summary: `\[2,4,true\]`},
		{action: "call", job: protocol.Job{History: &protocol.History{Strict: true}}, summary: "a strict run cannot replay its calls"},
		{action: "pid", job: protocol.Job{History: &protocol.History{Strict: true}}, summary: `terminated \d+`},
		{action: "block", job: protocol.Job{Timeout: 100 * time.Millisecond}, summary: "timeout", log: `sharing.py, line \d+ has blocked the event loop.*,unwound$`},
	} {
		path, release := barrier(t)
		neighbor := e.share(protocol.Job{}, "hold", path)
		neighbor.readyPID(t)
		h := e.share(c.job, c.action, c.args...).wait(t)
		if !regexp.MustCompile(c.summary).MatchString(h.summary()) || !regexp.MustCompile(c.log).MatchString(h.printed()) {
			t.Errorf("%s: %s with the output %q", c.action, h.summary(), h.printed())
		}
		release()
		neighbor.expectHeld(t)
	}
	e.share(protocol.Job{}, "call_from_plain_thread").expectEnd(t, "terminated [true,true,true]", `\[shared process\] from a thread`)
	e.share(protocol.Job{}, "run_program").expectEnd(t, "terminated null", `\[shared process\] from a program`)
	e.share(protocol.Job{}, "leave_output_redirected").expectEnd(t, "terminated null", ".* has replaced sys.stdout .*")
	canceller := e.share(protocol.Job{}, "cancel_new_tasks", 1)
	canceller.readyPID(t)
	e.share(protocol.Job{}, "hold", "/missing").wait(t)
	e.pool.Interrupt(canceller.id)
	canceller.wait(t)
	secret := values(t, "run_program", []any{})
	secret[0].Secret = true
	e.start(protocol.Job{Module: "sharing", Target: "act", MayShare: true, Arguments: secret}).expectEnd(t, "terminated null", ".* is not logged, .*")
	first := e.share(protocol.Job{}, "write_file").wait(t)
	if next := e.share(protocol.Job{}, "pid").wait(t); !strings.Contains(first.printed(), "overwrite each other's files") || next.summary() == first.summary() || next.printed() != "" {
		t.Errorf("a call left a file in %s with the output %q, and the next ran in %s", first.summary(), first.printed(), next.summary())
	}
}

func TestBackgroundTaskLogsToItsCall(t *testing.T) {
	t.Parallel()
	e := newSharingEngine(t, func(*Config) {})
	path, release := barrier(t)
	neighbor := e.share(protocol.Job{}, "hold", path)
	neighbor.readyPID(t)
	h := e.share(protocol.Job{}, "start_background_task").wait(t)
	e.share(protocol.Job{}, "finish_background_task").expectEnd(t, "terminated null", "")
	e.pool.mu.Lock()
	process := e.pool.shared.processes[0]
	e.pool.mu.Unlock()
	waitUntil(t, "the release of the call", func() bool {
		if text := e.share(protocol.Job{}, "collect_garbage").wait(t).printed(); strings.Contains(text, "late") {
			t.Errorf("another call has logged %q", text)
		}
		_, isKept := process.ended.Load(h.id)
		return !isKept
	})
	h.expectEnd(t, "terminated null", "late line,Task exception was never retrieved.*late error.*")

	h = e.share(protocol.Job{}, "start_background_task").wait(t)
	secret := values(t, "finish_background_task", []any{})
	secret[0].Secret = true
	e.start(protocol.Job{Module: "sharing", Target: "act", MayShare: true, Arguments: secret}).wait(t)
	h.expectEnd(t, "terminated null", "the output of .* with a secret")
	release()
	neighbor.expectHeld(t)
}

func TestSharedCallsThatWriteOneFile(t *testing.T) {
	t.Parallel()
	e := newSharingEngine(t, func(*Config) {})
	path, release := barrier(t)
	var hosts []*testHost
	for _, name := range []string{"same.txt", "same.txt", "other.txt"} {
		hosts = append(hosts, e.share(protocol.Job{}, "write_temporary_files", name, path).awaitPrinted(t, "ready"))
	}
	release()
	for _, h := range hosts[:2] {
		h.expectEnd(t, `terminated "imported"`, ".*have written the same file, same.txt, .*")
	}
	for _, h := range []*testHost{hosts[2], e.share(protocol.Job{}, "write_temporary_files", "same.txt", path)} {
		if text := h.wait(t).printed(); strings.Contains(text, "the same file") {
			t.Errorf("a call without a conflict has logged %q", text)
		}
	}
}

func TestStoppingASharedCall(t *testing.T) {
	t.Parallel()
	e := newSharingEngine(t, func(*Config) {})
	path, release := barrier(t)
	neighbor := e.share(protocol.Job{}, "hold", path)
	pid := neighbor.readyPID(t)

	h := e.share(protocol.Job{}, "hold", path)
	h.readyPID(t)
	e.pool.Interrupt(h.id)
	h.expectEnd(t, "terminated", fmt.Sprintf("ready %d,step cancelled", pid))
	e.share(protocol.Job{Timeout: 200 * time.Millisecond}, "hold", path).expectEnd(t, "terminated timeout", fmt.Sprintf("(ready %d,step cancelled)?", pid))

	h = e.share(protocol.Job{}, "ignore_cancellation")
	threadPath, releaseThread := barrier(t)
	threaded := e.share(protocol.Job{}, "work_in_thread", threadPath)
	for _, h := range []*testHost{h, threaded} {
		h.readyPID(t)
		e.pool.Interrupt(h.id)
	}
	h.awaitPrinted(t, "still running after its grace period")
	threaded.awaitPrinted(t, "still running after its grace period")
	releaseThread()
	threaded.expectEnd(t, "terminated", ".*,thread ended")
	if next := e.share(protocol.Job{}, "pid").wait(t); string(next.value) == fmt.Sprint(pid) {
		t.Error("a process with an overdue call took a new one")
	}
	release()
	neighbor.expectHeld(t)
	if h.wait(t); syscall.Kill(pid, 0) == nil {
		t.Error("the overdue call ended while its process was alive")
	}
}

func TestProcessWithABlockedLoopIsKilled(t *testing.T) {
	t.Parallel()
	e := newSharingEngine(t, func(*Config) {})
	e.pool.shared.stuckTimeout = 100 * time.Millisecond
	path, _ := barrier(t)
	neighbor := e.share(protocol.Job{}, "hold", path)
	neighbor.readyPID(t)
	h := e.share(protocol.Job{}, "hold_interpreter_lock")
	h.readyPID(t)
	e.pool.Interrupt(h.id)
	if h.wait(t); !strings.Contains(neighbor.wait(t).summary(), "blocked for 100ms after execution "+h.id) {
		t.Errorf("the other call ended as %s", neighbor.summary())
	}
}

// A cancellation right behind its job must not be lost.
func TestImmediateCancellations(t *testing.T) {
	t.Parallel()
	e := newSharingEngine(t, func(c *Config) { c.KillGrace = time.Hour })
	path, _ := barrier(t)
	e.share(protocol.Job{}, "hold", path).readyPID(t)
	for range 200 {
		h := e.share(protocol.Job{}, "hold", path)
		runtime.Gosched()
		e.pool.Interrupt(h.id)
		h.wait(t)
	}
}

func TestCrashOfASharedProcess(t *testing.T) {
	t.Parallel()
	e := newSharingEngine(t, func(*Config) {})
	path, _ := barrier(t)
	neighbor := e.share(protocol.Job{}, "hold", path)
	neighbor.readyPID(t)
	for _, h := range []*testHost{e.share(protocol.Job{}, "crash"), neighbor} {
		if h.wait(t); !h.res.Error.Crashed || !strings.Contains(h.summary(), "(exit status 7). It was shared by 2 calls") {
			t.Errorf("%s ended as %s", h.id, h.summary())
		}
	}
	// A call that was sent to a dead process has not begun, so it is not lost.
	var pid int
	fmt.Sscan(string(e.share(protocol.Job{}, "pid").wait(t).value), &pid)
	syscall.Kill(pid, syscall.SIGSTOP)
	waitUntil(t, "the stop of every thread", func() bool {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		return !slices.ContainsFunc(threads, func(path string) bool {
			stat, _ := os.ReadFile(path)
			return !strings.Contains(string(stat), ") T ")
		})
	})
	h := e.share(protocol.Job{}, "pid")
	syscall.Kill(pid, syscall.SIGKILL)
	if h.wait(t).res.Error != nil {
		t.Errorf("after the death of an idle process: %s", h.summary())
	}
}

func TestSharedProcessHasTheShortestLease(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"supervisor", "node", "none"} {
		e := newSharingEngine(t, func(*Config) {})
		path, release := barrier(t)
		long, other := e.share(protocol.Job{}, "hold", path), e.share(protocol.Job{}, "hold", path)
		pid := long.readyPID(t)
		other.readyPID(t)
		e.pool.Extend(long.id, time.Hour)
		switch name {
		case "node":
			e.pool.KillExpired([]string{other.id})
		case "none":
			e.pool.Extend(other.id, time.Hour)
			fallthrough
		default:
			e.pool.AliveUntil(supervisor.Boottime() + int64(50*time.Millisecond))
		}
		if name == "none" {
			waitUntil(t, "the end of the short lease", e.pool.supervision.leaseExpired)
			if h := e.share(protocol.Job{}, "pid").wait(t); h.summary() != "lost" {
				t.Errorf("a call without contact ended as %s", h.summary())
			}
			e.pool.mu.Lock()
			if started := e.pool.shared.processes[0].started; started != 2 {
				t.Errorf("%d calls shared the process, so the late call has shortened its lease", started)
			}
			e.pool.mu.Unlock()
			release()
			long.expectHeld(t)
		} else if long.wait(t).summary() != "lost" || other.wait(t).summary() != "lost" || syscall.Kill(pid, 0) == nil {
			t.Errorf("%s: the calls ended as %s and %s", name, long.summary(), other.summary())
		}
	}
}

// Calls are started, stopped and crashed in random order. Each ends exactly once, and nothing is left.
func TestSharedCallsEndOnce(t *testing.T) {
	t.Parallel()
	e := newSharingEngine(t, func(*Config) {})
	random := rand.New(rand.NewPCG(1, 2))
	path, release := barrier(t)
	var hosts []*testHost
	for range 200 {
		action, args := []string{"pid", "pid", "pid", "fail"}[random.IntN(4)], []any{}
		if n := random.IntN(50); n == 0 {
			action = "crash"
		} else if n < 4 {
			action, args = "hold", []any{path}
		}
		hosts = append(hosts, e.share(protocol.Job{Timeout: time.Duration(random.IntN(2)*random.IntN(50)) * time.Millisecond}, action, args...))
		switch victim := hosts[len(hosts)-1-random.IntN(min(len(hosts), 3))]; random.IntN(6) {
		case 0:
			e.pool.Interrupt(victim.id)
		case 1:
			e.pool.Kill(victim.id)
		case 2:
			hosts[len(hosts)-1].awaitUnlessHeld(t, action)
		}
	}
	release()
	for _, h := range hosts {
		h.wait(t) // a second end would panic
	}
	e.pool.mu.Lock()
	defer e.pool.mu.Unlock()
	if len(e.pool.shared.processes)+len(e.pool.table.running)+len(e.pool.table.executions) > 0 {
		t.Errorf("%d shared processes and %d executions remain", len(e.pool.shared.processes),
			len(e.pool.table.executions))
	}
}

func (h *testHost) awaitUnlessHeld(t *testing.T, action string) {
	if action != "hold" {
		h.wait(t)
	}
}
