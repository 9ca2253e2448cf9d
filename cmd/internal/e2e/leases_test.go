package e2e

import (
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestLongJobSurvivesUnresponsiveNode suspends a node's process for twenty seconds while it runs a
// job that is never retried. The job continues, is shown as out of contact, and its result is
// accepted.
func TestLongJobSurvivesUnresponsiveNode(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	run, job, runner := m.runOnFollower("l")
	time.Sleep(15 * time.Second) // the job gets the longer lease after five seconds
	sessionsBefore := m.sessions(m.leader())
	runner.signal(t, syscall.SIGSTOP)
	stopped := time.Now()
	other := m.leader()
	await(t, abandonAfter+abandonSlack, func() string {
		if o := other.cli("nodes"); !strings.Contains(o.stdout, runner.name) || !strings.Contains(o.stdout, "out of contact since") {
			return "the node is not shown as out of contact: " + o.stdout
		}
		return ""
	})
	if o := other.cli("runs", "inspect", "--no-wait", "-o", "json", run); !strings.Contains(o.stdout, "ilentSince") {
		t.Errorf("the run does not show that the node is out of contact: %s", o)
	}
	time.Sleep(20*time.Second - time.Since(stopped))
	if !alive(job.PID) {
		t.Error("the job was killed")
	}
	m.openGate(job.Token)
	time.Sleep(time.Second) // the job finishes while the node is suspended
	runner.signal(t, syscall.SIGCONT)
	m.value(other, run)
	for id := range m.sessions(other) {
		if !sessionsBefore[id] {
			t.Errorf("unexpected new session %s", id)
		}
	}
	if started, ended := m.counts(); started[job.Token] != 1 || ended[job.Token] != 1 {
		t.Errorf("the job started %d times and finished %d times", started[job.Token], ended[job.Token])
	}
	m.settle(waitTimeout)
	m.verify(true)
}
