//go:build e2e

package faults

import (
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// abandonAfter is the short lease of an execution. abandonSlack is the extra time allowed, after
// the lease expires, for a lost node's work to be abandoned.
const (
	abandonAfter = 10 * time.Second
	abandonSlack = 5 * time.Second
)

// runOnFollower submits runs until one executes on a follower.
func runOnFollower(m *e2e.Mesh, prefix string) (run string, task e2e.Effect, runner *e2e.Node) {
	m.T.Helper()
	leader := m.Leader()
	for i := range 50 {
		token := prefix + strconv.Itoa(i)
		run = m.Submit(leader, "single", token, token)
		task = m.AwaitStart(token)
		if runner = m.NodeOfEffect(task); runner != leader {
			return run, task, runner
		}
		m.OpenGate(token)
		m.Value(leader, run)
	}
	m.T.Fatal("every run was assigned to the leader")
	return "", e2e.Effect{}, nil
}

// awaitAbandoned waits until a run is abandoned.
func awaitAbandoned(m *e2e.Mesh, n *e2e.Node, run string, timeout time.Duration) {
	m.T.Helper()
	r, err := m.Result(n, run, timeout)
	if err != nil {
		m.T.Fatal(err)
	}
	if r.Type != client.ResultAbandoned {
		m.T.Fatalf("run %s ended with %s, want abandoned", run, r.Raw)
	}
}

// sessions returns the IDs of the connected sessions.
func sessions(m *e2e.Mesh, n *e2e.Node) map[string]bool {
	m.T.Helper()
	doc, err := n.Client.Sessions(m.T.Context(), m.Workspace)
	if err != nil {
		m.T.Fatal(err)
	}
	ids := map[string]bool{}
	for id, s := range doc.Value {
		if s.Connected {
			ids[id] = true
		}
	}
	return ids
}

// TestExecutingNodeDies kills the executing node. Its guard reports the death, and the execution is
// abandoned immediately.
func TestExecutingNodeDies(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	run, task, runner := runOnFollower(m, "d")
	leader := m.Leader()
	start := time.Now()
	runner.HardKill()
	awaitAbandoned(m, leader, run, abandonAfter+abandonSlack)
	elapsed := time.Since(start)
	t.Logf("F6b: abandoned %s after kill -9 of the executing node", elapsed.Round(time.Millisecond))
	if elapsed > 5*time.Second {
		t.Errorf("abandoning the execution took %s, although the guard is alive", elapsed)
	}
	if e2e.Alive(task.PID) {
		t.Error("the task is still running although it was abandoned (I6)")
	}
	o := e2e.RunBinary(t, m.Dir, nil, 20*time.Second, "coflux", "--host", leader.Host(), "runs", "result", run)
	if o.Status != 1 || !strings.HasPrefix(o.Stdout, "Abandoned: node ") {
		t.Errorf("runs result: %s", o)
	}
	if got := m.Runs(leader)[run].Status; got != "abandoned" {
		t.Errorf("runs list shows %q", got)
	}
	// The node rejoins with a new session and resumes serving.
	runner.Start()
	m.Ready()
	m.Settle(e2e.WaitTimeout)
	m.Verify(false)
}

// TestWaitingClientReportsNodeLoss checks what a user sees while waiting for a run whose node dies.
func TestWaitingClientReportsNodeLoss(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	leader := m.Leader()
	for i := range 50 {
		token := "w" + strconv.Itoa(i)
		log := m.Dir + "/cli-" + token
		p := e2e.Launch(t, log, m.Dir, []string{e2e.Bin + "/coflux", "--host", leader.Host(), "submit", "flows/single", `"` + token + `"`, `"` + token + `"`})
		runner := m.NodeOfEffect(m.AwaitStart(token))
		if runner == leader {
			m.OpenGate(token)
			p.Wait(t, e2e.WaitTimeout)
			continue
		}
		runner.HardKill()
		if status := p.Wait(t, abandonAfter+abandonSlack); status != 1 {
			t.Errorf("the exit status is %d, want 1", status)
		}
		out, err := os.ReadFile(log)
		if err != nil || !strings.Contains(string(out), "Abandoned: node ") {
			t.Errorf("output %q, %v", out, err)
		}
		return
	}
	t.Fatal("every run was assigned to the leader")
}

// TestExecutingNodeAndGuardDie also kills the guard, so the lease has to expire.
func TestExecutingNodeAndGuardDie(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	run, task, runner := runOnFollower(m, "g")
	leader := m.Leader()
	start := time.Now()
	for _, pid := range e2e.GuardPIDs(runner.ID) {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
	runner.HardKill()
	e2e.Await(t, 2*time.Second, func() string {
		if e2e.Alive(task.PID) {
			return "the task outlived its node and guard"
		}
		return ""
	})
	awaitAbandoned(m, leader, run, abandonAfter+abandonSlack)
	t.Logf("abandoned %s after kill -9 of the executing node and its guard", time.Since(start).Round(time.Millisecond))
	if elapsed := time.Since(start); elapsed > abandonAfter+abandonSlack {
		t.Errorf("abandoning the execution took %s", elapsed)
	}
	m.Verify(false)
}

// TestExecutingNodeHangs suspends the node's process. The guard pauses the node's tasks before the
// leader abandons them. After resuming, the node kills them, and has a new session.
func TestExecutingNodeHangs(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	run, task, runner := runOnFollower(m, "h")
	leader := m.Leader()
	sessionsBefore := sessions(m, leader)
	start := time.Now()
	runner.Signal(t, syscall.SIGSTOP)
	aliveWhenAbandoned := make(chan bool, 1) // whether the task was alive when it was abandoned
	go func() {
		_, _ = e2e.AwaitResult(t.Context(), leader, m.Workspace, run, abandonAfter+abandonSlack)
		aliveWhenAbandoned <- e2e.CanRun(task.PID)
	}()
	e2e.Await(t, abandonAfter+abandonSlack, func() string {
		if e2e.CanRun(task.PID) {
			return "the task of a hung node is still running"
		}
		return ""
	})
	fencedAfter := time.Since(start)
	m.OpenGate(task.Token)
	if <-aliveWhenAbandoned {
		t.Error("the task was still running when it was abandoned (I6)")
	}
	awaitAbandoned(m, leader, run, abandonAfter+abandonSlack)
	abandonedAfter := time.Since(start)
	t.Logf("hung node: task paused after %s, abandoned after %s", fencedAfter.Round(time.Millisecond), abandonedAfter.Round(time.Millisecond))
	if fencedAfter >= abandonAfter {
		t.Errorf("the task kept running for %s, but its lease is %s", fencedAfter, abandonAfter)
	}
	runner.Signal(t, syscall.SIGCONT)
	m.Ready()
	newSessions := 0
	for id := range sessions(m, leader) {
		if !sessionsBefore[id] {
			newSessions++
		}
	}
	if newSessions != 1 {
		t.Errorf("got %d new sessions after the node resumed, want 1", newSessions)
	}
	awaitAbandoned(m, runner, run, e2e.WaitTimeout) // a late result was ignored
	if _, ended := m.Counts(); ended[task.Token] > 0 || e2e.Alive(task.PID) {
		t.Error("the abandoned task has resumed, or is still alive")
	}
	nextRun := m.Submit(runner, "single", "again", "")
	m.Value(runner, nextRun)
	m.Settle(e2e.WaitTimeout)
	m.Verify(false)
}

// TestGuardDies kills the guard of an executing node. The node's tasks die with it, and the node
// continues with a new guard.
func TestGuardDies(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	run, task, runner := runOnFollower(m, "u")
	oldGuards := e2e.GuardPIDs(runner.ID)
	if len(oldGuards) != 1 {
		t.Fatalf("%s has guards %v", runner.Name, oldGuards)
	}
	start := time.Now()
	if err := syscall.Kill(oldGuards[0], syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	e2e.Await(t, 2*time.Second, func() string {
		if e2e.Alive(task.PID) {
			return "the task outlived its guard"
		}
		return ""
	})
	awaitAbandoned(m, m.Leader(), run, abandonAfter+abandonSlack)
	t.Logf("abandoned %s after kill -9 of the guard", time.Since(start).Round(time.Millisecond))
	for i := range 50 {
		token := "v" + strconv.Itoa(i)
		m.Value(runner, m.Submit(runner, "single", token, ""))
		if m.NodeOfEffect(m.AwaitStart(token)) == runner {
			if newGuards := e2e.GuardPIDs(runner.ID); len(newGuards) != 1 || newGuards[0] == oldGuards[0] {
				t.Errorf("%s has guards %v", runner.Name, newGuards)
			}
			m.Settle(e2e.WaitTimeout)
			m.Verify(false)
			return
		}
	}
	t.Errorf("%s is no longer assigned work", runner.Name)
}
