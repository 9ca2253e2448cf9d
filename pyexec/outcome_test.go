package pyexec

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/google/go-cmp/cmp"
)

// summary describes in one line how an execution ended.
func (h *testHost) summary() string {
	switch r := h.res; {
	case r == nil:
		return h.endState
	case r.Timeout:
		return h.endState + " timeout"
	case r.Error != nil:
		var details []string
		for _, f := range r.Error.Frames {
			details = append(details, filepath.Base(f.File)+":"+f.Name)
		}
		if retryable := r.Error.Retryable; retryable != nil {
			details = append(details, map[bool]string{true: "retryable", false: "not retryable"}[*retryable])
		}
		return strings.TrimSpace(h.endState + " " + r.Error.Type + " " + r.Error.Message + " " + strings.Join(details, " "))
	}
	return h.endState + " " + string(h.value)
}

func TestEveryOutcome(t *testing.T) { forEachMode(t, everyOutcome) }

func everyOutcome(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, setMode)
	eof := "terminated internal EOF: the process ended without a result "
	for _, c := range []struct {
		job  protocol.Job
		args []any
		want string
	}{
		{protocol.Job{Target: "noop"}, nil, "terminated null"},
		{protocol.Job{Target: "os_exit"}, []any{3}, eof + "(exit status 3)"},
		{protocol.Job{Target: "sys_exit"}, []any{0}, "terminated null"},
		{protocol.Job{Target: "sys_exit"}, []any{2}, "terminated builtins.SystemExit 2 basic.py:sys_exit"},
		{protocol.Job{Target: "crash"}, nil, eof + "(killed by signal 11, segmentation fault)"},
		{protocol.Job{Target: "kill_self"}, nil, eof + "(killed by signal 9, killed)"},
		{protocol.Job{Target: "fail"}, []any{"no"}, "terminated builtins.ValueError no basic.py:fail"},
		{protocol.Job{Target: "uncaught"}, nil, "terminated builtins.ValueError boom basic.py:uncaught basic.py:fail"},
		{protocol.Job{Target: "chained"}, nil, "terminated builtins.RuntimeError outer basic.py:chained .: .: basic.py:chained"},
		{protocol.Job{Target: "add"}, nil, "terminated builtins.TypeError add() missing 1 required positional argument: 'a'"},
		{protocol.Job{Target: "absent"}, nil, "terminated builtins.ValueError Target not found: basic/absent"},
		{protocol.Job{Module: "no_such", Target: "x"}, nil, "terminated builtins.ModuleNotFoundError No module named 'no_such'"},
		{protocol.Job{Target: "sleep", Timeout: 50 * time.Millisecond}, []any{1000}, "terminated timeout"},
		{protocol.Job{Target: "write_forever", Timeout: 100 * time.Millisecond}, nil, "terminated timeout"},
		{protocol.Job{Target: "nan"}, nil, `terminated {"type":"ref","index":0}`},
		{protocol.Job{Target: "suspend"}, nil, "terminated"},
		{protocol.Job{Target: "conditional_retry"}, []any{"transient"}, "terminated builtins.OSError transient basic.py:conditional_retry retryable"},
		{protocol.Job{Target: "conditional_retry"}, []any{"never"}, "terminated builtins.ValueError never basic.py:conditional_retry not retryable"},
		{protocol.Job{Target: "call_missing"}, nil, "terminated builtins.ValueError Target not found: basic/call_missing"},
		{protocol.Job{Target: "submit_refused"}, nil, "terminated builtins.RuntimeError submit_error: submit refused"},
		{protocol.Job{Target: "threads"}, nil, "terminated [0,1,2,3]"},
		{protocol.Job{Target: "poll"}, nil, `terminated ["not yet","ExecutionCancelled","execution was cancelled"]`},
	} {
		c.job.Arguments = values(t, c.args...)
		h := e.start(c.job).wait(t)
		got := h.summary()
		// Frames of the package are shown only when there are no others.
		if i := strings.Index(got, " _"); i > 0 {
			got = got[:i]
		}
		if diff := cmp.Diff(c.want, strings.TrimSuffix(got, " <string>:<module> __main__.py:main")); diff != "" {
			t.Errorf("%s: %s", c.job.Target, diff)
		}
	}
}

func TestOutput(t *testing.T) { forEachMode(t, testOutput) }

func testOutput(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, setMode)
	h := e.run("write_output")
	var ordered, raw []string
	for _, l := range h.logs {
		if strings.HasSuffix(l, " raw") {
			raw = append(raw, l)
		} else {
			ordered = append(ordered, l)
		}
	}
	if diff := cmp.Diff([]string{"1 one", "2 two {x} x=[1]", "3 four", "1 six without newline"}, ordered); diff != "" {
		t.Error(diff)
	}
	if len(raw) != 2 || !strings.Contains(strings.Join(raw, ","), "1 three raw") || !strings.Contains(strings.Join(raw, ","), "3 five raw") {
		t.Error(raw)
	}
	if h := e.run("at_exit"); !cmp.Equal(h.logs, []string{"1 hi", "1 bye"}) {
		t.Errorf("output of exit handlers: %q", h.logs)
	}
}

// As in a script, buffered data reaches a file that the task never closes.
func TestOpenFilesAreFlushed(t *testing.T) { forEachMode(t, openFilesAreFlushed) }

func openFilesAreFlushed(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, setMode)
	for _, how := range []string{"return", "raise", "pathlib"} {
		path := filepath.Join(t.TempDir(), "out")
		h := e.run("leave_file_open", path, how)
		if content, err := os.ReadFile(path); string(content) != "task, handler" || len(h.logs) > 0 {
			t.Errorf("%s: the file contains %q, %v: %s %q", how, content, err, h.summary(), h.logs)
		}
	}
}

func TestWorkingDirectory(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	h := e.run("working_directory")
	if !strings.HasPrefix(string(h.value), `["`+e.pool.cfg.Scratch) || !strings.HasSuffix(string(h.value), ",[]]") {
		t.Errorf("%s", h.value)
	}
}

// The processes of an execution end with it, including those that write forever and those in their
// own sessions.
func TestNothingIsLeftBehind(t *testing.T) { forEachMode(t, nothingIsLeftBehind) }

func nothingIsLeftBehind(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, setMode)
	for _, mode := range []string{"group", "session", "fork"} {
		h := e.run("leave_child", mode, filepath.Join(t.TempDir(), "pid"))
		pid, err := strconv.Atoi(string(h.value))
		if err != nil {
			t.Fatal(h.summary())
		}
		if running(pid) {
			t.Errorf("%s: process %d is alive after Terminated", mode, pid)
		}
	}
}

func TestKill(t *testing.T) { forEachMode(t, testKill) }

func testKill(t *testing.T, setMode func(*Config)) {
	e := newEngine(t, setMode)
	file := filepath.Join(t.TempDir(), "pids")
	h := e.start(protocol.Job{Target: "spawn_children", Arguments: values(t, file)})
	pids := waitPids(t, file)
	e.pool.Kill(h.id)
	h.wait(t)
	if h.summary() != "terminated" {
		t.Error(h.summary())
	}
	for _, pid := range pids {
		if running(pid) {
			t.Errorf("process %d of %v is alive", pid, pids)
		}
	}
	noisy := e.start(protocol.Job{Target: "print_forever"})
	seen := make(chan struct{}, 1)
	noisy.mu.Lock()
	noisy.onLog = func(string) {
		select {
		case seen <- struct{}{}:
		default:
		}
	}
	noisy.mu.Unlock()
	<-seen
	e.pool.Kill(noisy.id)
	if noisy.wait(t).summary() != "terminated" {
		t.Error(noisy.summary())
	}
	e.pool.Kill("unknown")
}

func waitPids(t *testing.T, file string) []int {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		b, err := os.ReadFile(file)
		if err != nil {
			continue
		}
		var pids []int
		for _, f := range strings.Fields(string(b)) {
			pid, err := strconv.Atoi(f)
			if err != nil {
				t.Fatal(err)
			}
			pids = append(pids, pid)
		}
		return pids
	}
	t.Fatal("the processes did not start")
	return nil
}

// running reports whether a process is running. A zombie is not.
func running(pid int) bool {
	if syscall.Kill(pid, 0) != nil {
		return false
	}
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return false
	}
	rest := string(b[strings.LastIndexByte(string(b), ')')+1:])
	return !strings.HasPrefix(rest, " Z") && !strings.HasPrefix(rest, " X")
}
