//go:build e2e

package faults

import (
	"strconv"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

func awaitPause(t *testing.T, task e2e.Effect) {
	t.Helper()
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if e2e.CanRun(task.PID) {
			return "the task is not paused"
		}
		return ""
	})
}

// expectOneAttempt lets a task finish, and checks that it has run once.
func expectOneAttempt(m *e2e.Mesh, run, token string) {
	m.T.Helper()
	m.OpenGate(token)
	m.Value(m.Nodes[0], run)
	if started, ended := m.Counts(); started[token] != 1 || ended[token] != 1 {
		m.T.Errorf("%s started %d times and finished %d times", token, started[token], ended[token])
	}
	m.Nodes[0].AwaitMention("this attempt was paused, and now continues", "logs", run)
}

// A switch is off for two minutes.
func TestOutageRestartsNothing(t *testing.T) {
	m, vnet := startMeshInNamespaces(t)
	runs := map[string]string{}
	for i := range 6 {
		token := "o" + strconv.Itoa(i)
		runs[token] = m.SubmitWithRetries(m.Nodes[i%3], 3, "single", token, token)
		m.AwaitStart(token)
	}
	for i := range m.Nodes {
		setLinkState(vnet, i, "down")
	}
	time.Sleep(2 * time.Minute)
	for token := range runs {
		awaitPause(t, m.AwaitStart(token))
	}
	for i := range m.Nodes {
		setLinkState(vnet, i, "up")
	}
	m.Transport.CloseIdleConnections()
	m.Ready()
	for token, run := range runs {
		expectOneAttempt(m, run, token)
	}
}

func TestPauseIsReported(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	run := m.SubmitWithRetries(m.Nodes[0], 3, "single", "a", "a")
	task := m.AwaitStart("a")
	own := m.NodeOfEffect(task)
	for _, n := range m.Others(own) {
		n.HardKill()
	}
	awaitPause(t, task)
	own.AwaitMention("has paused the tasks", "why", run)
	own.AwaitMention("has paused the tasks", "doctor")
	own.AwaitMention("this attempt is paused", "logs", run)
}

func TestWorkerOutlastsRestartOfOnlyNode(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	n := m.Add()
	m.Ready()
	m.StartWorker(n.Host())
	m.AwaitAgents(n, 1)
	run := m.SubmitWithRetries(n, 3, "single", "a", "a")
	task := m.AwaitStart("a")
	n.GracefulStop()
	awaitPause(t, task)
	n.Start()
	m.Leader()
	expectOneAttempt(m, run, "a")
}
