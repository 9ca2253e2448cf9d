package e2e

import (
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// abandonAfter is the short lease of an execution. abandonSlack is the extra time allowed, after
// the lease expires, for a lost node's work to be abandoned.
const (
	abandonAfter = 10 * time.Second
	abandonSlack = 5 * time.Second
)

// runOnFollower submits runs until one executes on a follower.
func (m *mesh) runOnFollower(prefix string) (run string, task effect, runner *node) {
	m.t.Helper()
	leader := m.leader()
	for i := range 50 {
		token := prefix + strconv.Itoa(i)
		run = m.submit(leader, "single", token, token)
		task = m.awaitStart(token)
		if runner = m.nodeOfEffect(task); runner != leader {
			return run, task, runner
		}
		m.openGate(token)
		m.value(leader, run)
	}
	m.t.Fatal("every run was assigned to the leader")
	return "", effect{}, nil
}

// awaitAbandoned waits until a run is abandoned.
func (m *mesh) awaitAbandoned(n *node, run string, timeout time.Duration) {
	m.t.Helper()
	r, err := m.result(n, run, timeout)
	if err != nil {
		m.t.Fatal(err)
	}
	if r.Type != client.ResultAbandoned {
		m.t.Fatalf("run %s ended with %s, want abandoned", run, r.Raw)
	}
}

// sessions returns the IDs of the connected sessions.
func (m *mesh) sessions(n *node) map[string]bool {
	m.t.Helper()
	doc, err := n.client.Sessions(m.t.Context(), m.workspace)
	if err != nil {
		m.t.Fatal(err)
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
	m := startMesh(t, 3)
	run, task, runner := m.runOnFollower("d")
	leader := m.leader()
	start := time.Now()
	runner.hardKill()
	m.awaitAbandoned(leader, run, abandonAfter+abandonSlack)
	elapsed := time.Since(start)
	t.Logf("F6b: abandoned %s after kill -9 of the executing node", elapsed.Round(time.Millisecond))
	if elapsed > 5*time.Second {
		t.Errorf("abandoning the execution took %s, although the guard is alive", elapsed)
	}
	if alive(task.PID) {
		t.Error("the task is still running although it was abandoned (I6)")
	}
	o := runBinary(t, m.dir, nil, 20*time.Second, "coflux", "--host", leader.host(), "runs", "result", run)
	if o.status != 1 || !strings.HasPrefix(o.stdout, "Abandoned: node ") {
		t.Errorf("runs result: %s", o)
	}
	if got := m.runs(leader)[run].Status; got != "abandoned" {
		t.Errorf("runs list shows %q", got)
	}
	// The node rejoins with a new session and resumes serving.
	runner.start()
	m.ready()
	m.settle(waitTimeout)
	m.verify(false)
}

// TestWaitingClientReportsNodeLoss checks what a user sees while waiting for a run whose node dies.
func TestWaitingClientReportsNodeLoss(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	leader := m.leader()
	for i := range 50 {
		token := "w" + strconv.Itoa(i)
		log := m.dir + "/cli-" + token
		p := launch(t, log, m.dir, []string{bin + "/coflux", "--host", leader.host(), "submit", "flows/single", `"` + token + `"`, `"` + token + `"`})
		runner := m.nodeOfEffect(m.awaitStart(token))
		if runner == leader {
			m.openGate(token)
			p.wait(t, waitTimeout)
			continue
		}
		runner.hardKill()
		if status := p.wait(t, abandonAfter+abandonSlack); status != 1 {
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
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	run, task, runner := m.runOnFollower("g")
	leader := m.leader()
	start := time.Now()
	for _, pid := range guardPIDs(runner.id) {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
	runner.hardKill()
	await(t, 2*time.Second, func() string {
		if alive(task.PID) {
			return "the task outlived its node and guard"
		}
		return ""
	})
	m.awaitAbandoned(leader, run, abandonAfter+abandonSlack)
	t.Logf("abandoned %s after kill -9 of the executing node and its guard", time.Since(start).Round(time.Millisecond))
	if elapsed := time.Since(start); elapsed > abandonAfter+abandonSlack {
		t.Errorf("abandoning the execution took %s", elapsed)
	}
	m.verify(false)
}

// TestExecutingNodeHangs suspends the node's process. The guard kills the node's tasks before the
// leader abandons them. After resuming, the node has a new session.
func TestExecutingNodeHangs(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	run, task, runner := m.runOnFollower("h")
	leader := m.leader()
	sessionsBefore := m.sessions(leader)
	start := time.Now()
	runner.signal(t, syscall.SIGSTOP)
	aliveWhenAbandoned := make(chan bool, 1) // whether the task was alive when it was abandoned
	go func() {
		_, _ = awaitResult(t.Context(), leader, m.workspace, run, abandonAfter+abandonSlack)
		aliveWhenAbandoned <- alive(task.PID)
	}()
	await(t, abandonAfter+abandonSlack, func() string {
		if alive(task.PID) {
			return "the task of a hung node is still running"
		}
		return ""
	})
	fencedAfter := time.Since(start)
	m.openGate(task.Token)
	if <-aliveWhenAbandoned {
		t.Error("the task was still running when it was abandoned (I6)")
	}
	m.awaitAbandoned(leader, run, abandonAfter+abandonSlack)
	abandonedAfter := time.Since(start)
	t.Logf("hung node: task killed after %s, abandoned after %s", fencedAfter.Round(time.Millisecond), abandonedAfter.Round(time.Millisecond))
	if fencedAfter >= abandonAfter {
		t.Errorf("the task kept running for %s, but its lease is %s", fencedAfter, abandonAfter)
	}
	runner.signal(t, syscall.SIGCONT)
	m.ready()
	newSessions := 0
	for id := range m.sessions(leader) {
		if !sessionsBefore[id] {
			newSessions++
		}
	}
	if newSessions != 1 {
		t.Errorf("got %d new sessions after the node resumed, want 1", newSessions)
	}
	m.awaitAbandoned(runner, run, waitTimeout) // a late result was ignored
	nextRun := m.submit(runner, "single", "again", "")
	m.value(runner, nextRun)
	m.settle(waitTimeout)
	m.verify(false)
}

// TestGuardDies kills the guard of an executing node. The node's tasks die with it, and the node
// continues with a new guard.
func TestGuardDies(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	run, task, runner := m.runOnFollower("u")
	oldGuards := guardPIDs(runner.id)
	if len(oldGuards) != 1 {
		t.Fatalf("%s has guards %v", runner.name, oldGuards)
	}
	start := time.Now()
	if err := syscall.Kill(oldGuards[0], syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	await(t, 2*time.Second, func() string {
		if alive(task.PID) {
			return "the task outlived its guard"
		}
		return ""
	})
	m.awaitAbandoned(m.leader(), run, abandonAfter+abandonSlack)
	t.Logf("abandoned %s after kill -9 of the guard", time.Since(start).Round(time.Millisecond))
	for i := range 50 {
		token := "v" + strconv.Itoa(i)
		m.value(runner, m.submit(runner, "single", token, ""))
		if m.nodeOfEffect(m.awaitStart(token)) == runner {
			if newGuards := guardPIDs(runner.id); len(newGuards) != 1 || newGuards[0] == oldGuards[0] {
				t.Errorf("%s has guards %v", runner.name, newGuards)
			}
			m.settle(waitTimeout)
			m.verify(false)
			return
		}
	}
	t.Errorf("%s is no longer assigned work", runner.name)
}
