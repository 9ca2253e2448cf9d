//go:build e2e

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func startHandoverMesh(t *testing.T) deployedMesh {
	t.Helper()
	m := deployedMesh{Mesh: e2e.NewMesh(t)}
	m.Add()
	m.Ready()
	m.first = m.Nodes[0]
	source, err := os.ReadFile(e2e.Testdata("handover.py"))
	m.Must(err)
	m.first.ExpectCLI(``, "env", "set", "GATES", m.Code)
	m.first.ExpectCLI(``, "deploy", m.WriteProject("lab", map[string]string{"lab.py": string(source), "pyproject.toml": "[tool.coflux]\nmodules = [\"lab\"]\npackages = false\n"}))
	return m
}

// processTree lists a process and its descendants, children first, which is the order of Slurm's signals.
func processTree(pid int) (pids []int) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, file := range files {
		children, _ := os.ReadFile(file)
		for field := range strings.FieldsSeq(string(children)) {
			child, _ := strconv.Atoi(field)
			pids = append(pids, processTree(child)...)
		}
	}
	return append(pids, pid)
}

func (m deployedMesh) awaitLog(worker, text string) {
	m.T.Helper()
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		if log, _ := os.ReadFile(filepath.Join(m.Dir, worker+".log")); !strings.Contains(string(log), text) {
			return "the worker has not logged: " + text
		}
		return ""
	})
}

func TestEndOfJobInterruptsTasks(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		grace      string
		signalsAll bool
	}{"scancel": {"0s", true}, "scancel with grace": {"15s", true}, "eviction": {"15s", false}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := startHandoverMesh(t)
			n := m.first
			w := m.startWorker("w1", n.Host(), "--concurrency=16", "--kill-grace=500ms", "--checkpoint-grace", tt.grace)
			exits := []string{"handler", "exit0", "exit143", "raise", "crash"}
			runs := map[string]string{"saga": e2e.SubmitNoWait(n, "lab/saga")}
			for _, how := range append(exits, "return") {
				runs[how] = e2e.SubmitNoWait(n, "lab/study", how)
			}
			for _, task := range []string{"program", "batch", "flag", "unrepeatable", "once"} {
				runs[task] = e2e.SubmitNoWait(n, "lab/call", task)
			}
			for gate := range runs {
				m.awaitStarts(gate, 1)
			}
			time.Sleep(time.Second) // a worker waits for its own signal only as long as the task has run
			pids := []int{w.PID()}
			if tt.signalsAll {
				pids = processTree(w.PID())
			}
			for _, pid := range pids {
				syscall.Kill(pid, syscall.SIGTERM)
			}
			expectExit(t, w, 0)
			m.OpenGate("finish")
			m.startWorker("w2", n.Host())

			for _, how := range exits {
				n.ExpectResult(runs[how], `[1,2000000]`)
			}
			n.AwaitMention("RuntimeError: preempted", "logs", runs["raise"])
			n.AwaitMention("stopped, and then simulate raised", "runs", "inspect", runs["raise"], "-o", "json")
			n.ExpectResult(runs["return"], `"early"`)
			n.AwaitMention("simulate returned after SIGTERM", "runs", "inspect", runs["return"])
			n.ExpectResult(e2e.SubmitNoWait(n, "lab/study", "return"), `[0,0]`)
			n.ExpectResult(runs["program"], `"continued"`)
			n.ExpectResult(runs["batch"], `[0,1,2]`)
			n.ExpectResult(runs["flag"], `["early",1,2]`)
			n.ExpectResult(runs["saga"], `"shipped"`)
			n.AwaitMention("worker w1 was stopped", "runs", "result", runs["unrepeatable"])
			n.AwaitMention("unknown", "once", "list")
			for gate, want := range map[string]int{"unrepeatable": 1, "once": 1, "saga": 2} {
				m.awaitStarts(gate, want)
			}
			if _, err := os.Stat(filepath.Join(m.Code, "started-refund")); err == nil {
				t.Error("the workflow has compensated")
			}
		})
	}
}

// The signal does not reach these tasks, so their exits are their own.
func TestTasksWithoutHandlerFinishInGracePeriod(t *testing.T) {
	t.Parallel()
	m := startHandoverMesh(t)
	n := m.first
	w := m.startWorker("w1", n.Host(), "--checkpoint-grace=5m")
	succeeds, fails := e2e.SubmitNoWait(n, "lab/without_handler", "0"), e2e.SubmitNoWait(n, "lab/without_handler", "7")
	e2e.SubmitNoWait(n, "lab/study", "exit0")
	for _, gate := range []string{"unaware0", "unaware7", "exit0"} {
		m.awaitStarts(gate, 1)
	}
	w.Signal(t, syscall.SIGTERM)
	m.awaitLog("w1", "sending SIGTERM")
	m.OpenGate("finish")
	n.ExpectResult(succeeds, `null`)
	n.AwaitMention("SystemExit", "runs", "result", fails)
	expectExit(t, w, 0)
}

func TestTaskContinuesThroughManyJobs(t *testing.T) {
	t.Parallel()
	m := startHandoverMesh(t)
	n := m.first
	run := e2e.SubmitNoWait(n, "lab/with_retries")
	expectExit(t, m.startWorker("limited", n.Host(), "--time-limit=60s", "--checkpoint-grace=20s"), 0)
	for job := 2; job <= 4; job++ {
		w := m.startWorker(fmt.Sprint("w", job), n.Host(), "--checkpoint-grace=1m")
		m.awaitStarts("train", job)
		w.Signal(t, syscall.SIGTERM)
		expectExit(t, w, 0)
	}
	m.OpenGate("finish")
	m.startWorker("last", n.Host())
	n.ExpectResult(run, `4`)
}

// The job ends while the only node is down for longer than the short lease.
func TestLeaseOutlastsRestartOfOnlyNode(t *testing.T) {
	t.Parallel()
	m := startHandoverMesh(t)
	n := m.first
	w := m.startWorker("w1", n.Host(), "--lease=10m", "--checkpoint-grace=2m")
	run := e2e.SubmitNoWait(n, "lab/study", "exit0")
	pid := m.awaitStarts("exit0", 1)
	time.Sleep(6 * time.Second) // the worker requests the lease within two seconds
	n.HardKill()
	time.Sleep(11 * time.Second)
	if !e2e.Alive(pid) {
		t.Fatal("the task was killed")
	}
	w.Signal(t, syscall.SIGTERM)
	time.Sleep(6 * time.Second)
	n.Start()
	expectExit(t, w, 0)
	m.OpenGate("finish")
	m.startWorker("w2", n.Host())
	n.ExpectResult(run, `[1,2000000]`)
}
