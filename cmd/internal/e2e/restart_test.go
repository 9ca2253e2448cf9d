package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// TestFullRestart stops all three nodes, first gracefully and then by killing them. The history is
// preserved, and new runs work.
func TestFullRestart(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	want := map[string]string{} // values by run
	submitRound := func(round string) {
		for i, n := range m.nodes {
			token := fmt.Sprintf("%s%d", round, i)
			want[m.submit(n, "parent", token, "")] = fmt.Sprintf(`["%s","%s.1"]`, token, token)
		}
	}
	submitRound("first")
	m.settle(waitTimeout)
	for round, stopNode := range []func(*node){(*node).gracefulStop, (*node).hardKill} {
		var wg sync.WaitGroup
		for _, n := range m.nodes {
			wg.Go(func() { stopNode(n) })
		}
		wg.Wait()
		for _, n := range m.nodes {
			n.start()
		}
		m.ready()
		submitRound(fmt.Sprintf("later%d.", round))
		m.settle(waitTimeout)
		for _, n := range m.nodes {
			for run, value := range want {
				if got := compact(m.value(n, run)); got != value {
					t.Errorf("%s: result of run %s is %s, want %s", n.name, run, got, value)
				}
			}
		}
	}
	m.verify(true)
}

// TestRestartAbandonsRunningExecutions kills all three nodes while a task is running. Its execution
// is abandoned, and everything else continues.
func TestRestartAbandonsRunningExecutions(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	run := m.submit(m.nodes[0], "single", "lost", "never")
	task := m.awaitStart("lost")
	for _, n := range m.nodes {
		n.hardKill()
	}
	for _, n := range m.nodes {
		n.start()
	}
	m.ready()
	m.value(m.nodes[1], m.submit(m.nodes[1], "single", "new", ""))
	m.awaitAbandoned(m.nodes[2], run, abandonAfter+abandonSlack)
	if alive(task.PID) {
		t.Error("the task is still running although it was abandoned (I6)")
	}
	m.verify(false)
}

// TestRollingRestart gracefully restarts one node at a time while clients submit continuously. No
// submission fails, and no task is lost or runs twice.
func TestRollingRestart(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	stop := m.startSubmitting("r")
	var wg sync.WaitGroup
	for round := range 3 {
		for _, n := range m.nodes {
			others := m.others(n)
			for k := range 8 { // decisions made just as the node starts to stop
				wg.Go(func() {
					if _, err := m.submitWithFailover(t.Context(), others, "single", fmt.Sprintf("b%d.%s.%d", round, n.name, k), ""); err != nil {
						t.Error(err)
					}
				})
			}
			n.gracefulStop()
			n.start()
			m.ready()
		}
	}
	wg.Wait()
	t.Logf("%d submissions during 9 restarts, and 8 at the start of each", stop())
	m.settle(waitTimeout)
	m.verify(true)
}

// startSubmitting starts three clients that submit continuously through all nodes. The returned
// function stops them and returns the number of submissions.
func (m *mesh) startSubmitting(prefix string) (stop func() int64) {
	ctx, cancel := context.WithCancel(m.t.Context())
	var wg sync.WaitGroup
	var count atomic.Int64
	for c := range 3 {
		wg.Go(func() {
			for k := 0; ctx.Err() == nil; k++ {
				first := (c + k) % 3
				nodes := slices.Concat(m.nodes[first:], m.nodes[:first])
				submitCtx, cancelSubmit := context.WithTimeout(m.t.Context(), waitTimeout)
				if _, err := m.submitWithFailover(submitCtx, nodes, "single", fmt.Sprintf("%s%d.%d", prefix, c, k), ""); err != nil {
					m.t.Error(err)
				}
				cancelSubmit()
				count.Add(1)
				select {
				case <-time.After(100 * time.Millisecond):
				case <-ctx.Done():
				}
			}
		})
	}
	stop = func() int64 {
		cancel()
		wg.Wait()
		return count.Load()
	}
	m.t.Cleanup(func() { stop() }) // in case the test fails early
	return stop
}

// TestStopWhileStarting signals a node to stop at every stage of its startup. It must exit cleanly,
// never with a stack trace.
func TestStopWhileStarting(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	n := m.nodes[2]
	n.hardKill()
	for i := range 40 {
		n.start()
		select {
		case <-time.After(time.Duration(i) * 20 * time.Millisecond):
		case <-t.Context().Done():
		}
		n.signal(t, syscall.SIGTERM)
		// A signal that arrives before the handler is installed kills the process, with status -1.
		if status := n.wait(t, 30*time.Second); status > 0 {
			t.Errorf("when signaled after %d ms, the node exited with status %d:\n%s", 20*i, status, n.tail(15))
			return
		}
	}
	if logged := n.tail(100000); strings.Contains(logged, "panic") || strings.Contains(logged, "\ngoroutine ") {
		t.Errorf("unexpected stack trace in the log:\n%s", logged)
	}
	n.start()
	m.ready()
}
