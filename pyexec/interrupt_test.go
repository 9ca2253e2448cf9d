package pyexec

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/call"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

func newUnwindingEngine(t *testing.T, setMode func(*Config), grace time.Duration) *engine {
	return newEngine(t, func(c *Config) { setMode(c); c.Modules, c.KillGrace = []string{"unwinding"}, grace })
}

// printed returns the execution's log without levels and metrics, separated by commas.
func (h *testHost) printed() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var lines []string
	for _, line := range h.logs {
		if !strings.HasPrefix(line, "metric ") {
			lines = append(lines, line[2:])
		}
	}
	return strings.Join(lines, ",")
}

func (h *testHost) awaitPrinted(t *testing.T, text string) *testHost {
	t.Helper()
	waitUntil(t, "the output "+text, func() bool { return strings.Contains(h.printed(), text) })
	return h
}

func (h *testHost) expectEnd(t *testing.T, summary, pattern string) {
	t.Helper()
	if h.wait(t).summary() != summary || !regexp.MustCompile("^"+pattern+"$").MatchString(h.printed()) {
		t.Errorf("%s with the output %q, want %s with %q", h.summary(), h.printed(), summary, pattern)
	}
}

func (e *engine) startReady(t *testing.T, job protocol.Job) *testHost {
	t.Helper()
	job.Module = "unwinding"
	return e.start(job).awaitPrinted(t, "ready")
}

// timeOut does what the execution's timer would.
func (e *engine) timeOut(id string) {
	e.pool.mu.Lock()
	x := e.pool.table.executions[id]
	e.pool.mu.Unlock()
	x.expire()
}

// The grace period is an hour, so each process must exit on its own.
func TestInterruptUnwinds(t *testing.T) { forEachMode(t, interruptUnwinds) }

func interruptUnwinds(t *testing.T, setMode func(*Config)) {
	e := newUnwindingEngine(t, setMode, time.Hour)
	const refused = `a call was refused.*@workflow\(cleanup="5m"\),unlocked`
	for target, want := range map[string]string{
		"handlers":              "except,FileNotFoundError,FileNotFoundError,finally",
		"swallow_in_loops":      "Interrupted,unlocked",
		"swallow_and_return":    "finally,unlocked",
		"suppress":              "unlocked",
		"swallow_replacement":   "except,unlocked",
		"swallow_in_finalizer":  "unlocked",
		"in_handler":            "except,unlocked",
		"failing_cleanup":       "the clean-up failed:.*OSError: no such lock",
		"coroutine":             "finally,except,unlocked",
		"swallow_in_child_task": "unlocked",
		"blocked_loop":          "unlocked",
		"own_loop":              "except",
		"waiting":               refused,
		"awaiting":              refused,
		"mapping":               "unlocked",
		"thread_pool":           "finally,unlocked",
		"process_pool":          "unlocked",
		"process_pool_sending":  "unlocked",
		"process_executor":      "unlocked",
		"executor_sending":      "unlocked",
		"executor_receiving":    "unlocked",
		"forked_child":          "-15",
		"run_child":             "True",
		"run_detached_child":    "True",
		"system":                "unlocked",
		"own_handler":           "stopped",
	} {
		t.Run(target, func(t *testing.T) {
			t.Parallel()
			cancelled := e.startReady(t, protocol.Job{Target: target})
			e.pool.Interrupt(cancelled.id)
			e.pool.Kill(cancelled.id) // further requests change nothing
			e.pool.Interrupt(cancelled.id)
			timedOut := e.startReady(t, protocol.Job{Target: target})
			e.timeOut(timedOut.id)
			cancelled.expectEnd(t, "terminated", "ready,"+want)
			timedOut.expectEnd(t, "terminated timeout", "ready,"+want)
			if n := max(cancelled.numChildren, timedOut.numChildren); n > 1 {
				t.Errorf("%d calls were started", n)
			}
		})
	}
}

func TestInterruptInSharedProcess(t *testing.T) { forEachMode(t, interruptInSharedProcess) }

func interruptInSharedProcess(t *testing.T, setMode func(*Config)) {
	e := newUnwindingEngine(t, func(c *Config) { setMode(c); c.MaxIdle = 2 }, time.Hour)
	quick := protocol.Job{Module: "unwinding", Target: "item", Arguments: values(t, false)}
	pid := e.start(quick).wait(t).summary()
	h := e.startReady(t, protocol.Job{Target: "item"})
	e.pool.Interrupt(h.id)
	h.expectEnd(t, "terminated", "ready,unlocked")
	if e.start(quick).wait(t).summary() == pid {
		t.Error("the interrupted process was reused")
	}

	for target, want := range map[string]string{"item": "unlocked", "suppress": "unlocked", "own_handler": "stopped"} {
		h = e.startReady(t, protocol.Job{Target: target, Details: call.Details{Items: 2}, Arguments: values(t, [][]any{{}, {}}, map[string]any{})})
		e.pool.Interrupt(h.id)
		h.expectEnd(t, "terminated", "ready,"+want)
	}

	settings := protocol.Inline([]byte(`{"type":"dict","items":["timeout",2]}`))
	h = e.startReady(t, protocol.Job{Target: "item", Details: call.Details{Items: 3}, Arguments: append(values(t, [][]any{{false}, {true}, {false}}), settings)})
	<-h.resultReady
	if h.printed() != "unlocked,ready,unlocked" || !strings.Contains(string(h.value), "longer than its timeout") {
		t.Errorf("the result %s came after the output %q", h.value, h.printed())
	}
	h.wait(t)
}

func TestInterruptIsBounded(t *testing.T) { forEachMode(t, interruptIsBounded) }

func interruptIsBounded(t *testing.T, setMode func(*Config)) {
	t.Run("no grace period", func(t *testing.T) {
		t.Parallel()
		e := newUnwindingEngine(t, setMode, 0)
		h := e.startReady(t, protocol.Job{Target: "endless_cleanup"})
		e.timeOut(h.id)
		h.expectEnd(t, "terminated timeout", "ready,the process was killed.*")
	})
	t.Run("grace period", func(t *testing.T) {
		t.Parallel()
		e := newUnwindingEngine(t, setMode, 6*time.Second)
		h, parent := e.startReady(t, protocol.Job{Target: "endless_cleanup"}), e.startReady(t, protocol.Job{Target: "outlasting_child"})
		e.pool.Interrupt(h.id)
		e.pool.Interrupt(parent.id)
		h.expectEnd(t, "terminated", "ready,finally,the process was killed.*")
		parent.expectEnd(t, "terminated", "ready,child")
	})
	t.Run("hand-off and lease", func(t *testing.T) {
		t.Parallel()
		e := newUnwindingEngine(t, setMode, time.Hour)
		h := e.startReady(t, protocol.Job{Target: "endless_cleanup"})
		e.pool.Kill(h.id)
		h.expectEnd(t, "terminated", "ready")

		h = e.startReady(t, protocol.Job{Target: "endless_cleanup"})
		e.pool.Interrupt(h.id)
		h.awaitPrinted(t, "finally")
		e.pool.AliveUntil(supervisor.Boottime())
		h.expectEnd(t, "lost", "ready,finally")
	})
}

func TestRequestsFromOwnHandler(t *testing.T) { forEachMode(t, requestsFromOwnHandler) }

func requestsFromOwnHandler(t *testing.T, setMode func(*Config)) {
	e := newUnwindingEngine(t, setMode, time.Hour)
	cancelled := e.startReady(t, protocol.Job{Target: "call_in_own_handler"})
	e.pool.Interrupt(cancelled.id)
	cancelled.expectEnd(t, "terminated", "ready,(a call was refused.*)?unlocked")
	timedOut := e.startReady(t, protocol.Job{Target: "flush_in_own_handler"})
	e.timeOut(timedOut.id)
	timedOut.expectEnd(t, "terminated timeout", "ready,flushed")
}

func TestRunSaysIfFunctionWasNotUnwound(t *testing.T) {
	t.Parallel()
	for grace, cause := range map[time.Duration]string{0: "allows no grace period", 50 * time.Millisecond: "after the grace period of 50ms"} {
		e := newUnwindingEngine(t, func(*Config) {}, grace)
		cancelled, timedOut := e.startReady(t, protocol.Job{Target: "native"}), e.startReady(t, protocol.Job{Target: "native"})
		e.pool.Interrupt(cancelled.id)
		e.timeOut(timedOut.id)
		want := "ready,the process was killed, and its finally and with blocks may not have run, .*" + cause + ".*"
		cancelled.expectEnd(t, "terminated", want)
		timedOut.expectEnd(t, "terminated timeout", want)
	}
}

// Python misses a signal that arrives just before a blocking call.
func TestMissedInterruptionIsRepeated(t *testing.T) {
	t.Parallel()
	e := newUnwindingEngine(t, func(*Config) {}, time.Hour)
	h := e.startReady(t, protocol.Job{Target: "misses_first_signal"})
	e.pool.Interrupt(h.id)
	h.expectEnd(t, "terminated", "ready,unlocked")
}

func TestOutputOfPythonSubprocessIsNotDelayed(t *testing.T) {
	t.Setenv("PYTHONUNBUFFERED", "")
	os.Unsetenv("PYTHONUNBUFFERED")
	e := newUnwindingEngine(t, func(*Config) {}, time.Hour)
	e.pool.Kill(e.startReady(t, protocol.Job{Target: "script"}).id)
}
