//go:build e2e

package faults

import (
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestFullRestart stops all three nodes, first gracefully and then by killing them. The history is
// preserved, and new runs work.
func TestFullRestart(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	want := map[string]string{} // values by run
	submitRound := func(round string) {
		for i, n := range m.Nodes {
			token := fmt.Sprintf("%s%d", round, i)
			want[m.Submit(n, "parent", token, "")] = fmt.Sprintf(`["%s","%s.1"]`, token, token)
		}
	}
	submitRound("first")
	m.Settle(e2e.WaitTimeout)
	for round, stopNode := range []func(*e2e.Node){(*e2e.Node).GracefulStop, (*e2e.Node).HardKill} {
		var wg sync.WaitGroup
		for _, n := range m.Nodes {
			wg.Go(func() { stopNode(n) })
		}
		wg.Wait()
		for _, n := range m.Nodes {
			n.Start()
		}
		m.Ready()
		submitRound(fmt.Sprintf("later%d.", round))
		m.Settle(e2e.WaitTimeout)
		for _, n := range m.Nodes {
			for run, value := range want {
				if got := e2e.Compact(m.Value(n, run)); got != value {
					t.Errorf("%s: result of run %s is %s, want %s", n.Name, run, got, value)
				}
			}
		}
	}
	m.Verify(true)
}

// TestRestartAbandonsRunningExecutions kills all three nodes while a task is running. Its execution
// is abandoned, and everything else continues.
func TestRestartAbandonsRunningExecutions(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	run := m.Submit(m.Nodes[0], "single", "lost", "never")
	task := m.AwaitStart("lost")
	for _, n := range m.Nodes {
		n.HardKill()
	}
	for _, n := range m.Nodes {
		n.Start()
	}
	m.Ready()
	m.Value(m.Nodes[1], m.Submit(m.Nodes[1], "single", "new", ""))
	awaitAbandoned(m, m.Nodes[2], run, abandonAfter+abandonSlack)
	if e2e.Alive(task.PID) {
		t.Error("the task is still running although it was abandoned (I6)")
	}
	m.Verify(false)
}

// TestCrashSparesPrefetchedJobs kills a single node under a backlog of short jobs. Only those that had
// a slot may lose an attempt without starting.
func TestCrashSparesPrefetchedJobs(t *testing.T) {
	t.Parallel()
	const slots, crashes, jobsPerCrash = 2, 4, 200
	m := e2e.StartMesh(t, 1, "--concurrency", fmt.Sprint(slots))
	n := m.Nodes[0]
	for crash := range crashes {
		before := len(m.Effects())
		n.ExpectCLI(``, "workspaces", "pause")
		for i := range jobsPerCrash {
			m.SubmitWithRetries(n, 1, "single", fmt.Sprintf("job%d.%d", crash, i), "")
		}
		n.ExpectCLI(``, "workspaces", "resume")
		m.AwaitStart(fmt.Sprintf("job%d.%d", crash, jobsPerCrash/4))
		n.HardKill()
		n.Start()
		m.Ready()
		m.Settle(e2e.WaitTimeout)

		seen, lateStarts := map[string]bool{}, 0
		for _, e := range m.Effects()[before:] {
			if e.Event != "start" {
				continue
			}
			if seen[e.Execution] {
				t.Errorf("execution %s started twice", e.Execution)
			}
			if !seen[e.Token] && !strings.HasSuffix(e.Execution, ":1") {
				lateStarts++
			}
			seen[e.Execution], seen[e.Token] = true, true
		}
		t.Logf("%d jobs first started as attempt 2", lateStarts)
		if lateStarts > slots {
			t.Errorf("want at most %d", slots)
		}
	}
	if _, ended := m.Counts(); len(ended) != crashes*jobsPerCrash {
		t.Errorf("%d jobs have finished, want %d", len(ended), crashes*jobsPerCrash)
	}
	m.Verify(false)
}

// TestRollingRestart gracefully restarts one node at a time while clients submit continuously. No
// submission fails, and no task is lost or runs twice.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	stop := m.StartSubmitting("r")
	var wg sync.WaitGroup
	for round := range 3 {
		for _, n := range m.Nodes {
			others := m.Others(n)
			for k := range 8 { // decisions made just as the node starts to stop
				wg.Go(func() {
					if _, err := m.SubmitWithFailover(t.Context(), others, "single", fmt.Sprintf("b%d.%s.%d", round, n.Name, k), ""); err != nil {
						t.Error(err)
					}
				})
			}
			n.GracefulStop()
			n.Start()
			m.Ready()
		}
	}
	wg.Wait()
	t.Logf("%d submissions during 9 restarts, and 8 at the start of each", stop())
	m.Settle(e2e.WaitTimeout)
	m.Verify(true)
}

// TestStopWhileStarting signals a node to stop at every stage of its startup. It must exit cleanly,
// never with a stack trace.
func TestStopWhileStarting(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	n := m.Nodes[2]
	n.HardKill()
	for i := range 40 {
		n.Start()
		select {
		case <-time.After(time.Duration(i) * 20 * time.Millisecond):
		case <-t.Context().Done():
		}
		n.Signal(t, syscall.SIGTERM)
		// A signal that arrives before the handler is installed kills the process, with status -1.
		if status := n.Wait(t, 30*time.Second); status > 0 {
			t.Errorf("when signaled after %d ms, the node exited with status %d:\n%s", 20*i, status, n.Tail(15))
			return
		}
	}
	if logged := n.Tail(100000); strings.Contains(logged, "panic") || strings.Contains(logged, "\ngoroutine ") {
		t.Errorf("unexpected stack trace in the log:\n%s", logged)
	}
	n.Start()
	m.Ready()
}
