//go:build e2e

package faults

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestLongJobSurvivesUnresponsiveNode suspends a node's process for twenty seconds while it runs a
// job that is never retried. The job continues, is shown as out of contact, and its result is
// accepted.
func TestLongJobSurvivesUnresponsiveNode(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	run, job, runner := runOnFollower(m, "l")
	time.Sleep(15 * time.Second) // the job gets the longer lease after five seconds
	sessionsBefore := sessions(m, m.Leader())
	runner.Signal(t, syscall.SIGSTOP)
	stopped := time.Now()
	other := m.Leader()
	e2e.Await(t, abandonAfter+abandonSlack, func() string {
		if o := other.CLI("nodes"); !strings.Contains(o.Stdout, runner.Name) || !strings.Contains(o.Stdout, "out of contact since") {
			return "the node is not shown as out of contact: " + o.Stdout
		}
		return ""
	})
	if o := other.CLI("runs", "inspect", "--no-wait", "-o", "json", run); !strings.Contains(o.Stdout, "ilentSince") {
		t.Errorf("the run does not show that the node is out of contact: %s", o)
	}
	time.Sleep(20*time.Second - time.Since(stopped))
	if !e2e.Alive(job.PID) {
		t.Error("the job was killed")
	}
	m.OpenGate(job.Token)
	time.Sleep(time.Second) // the job finishes while the node is suspended
	runner.Signal(t, syscall.SIGCONT)
	m.Value(other, run)
	for id := range sessions(m, other) {
		if !sessionsBefore[id] {
			t.Errorf("unexpected new session %s", id)
		}
	}
	if started, ended := m.Counts(); started[job.Token] != 1 || ended[job.Token] != 1 {
		t.Errorf("the job started %d times and finished %d times", started[job.Token], ended[job.Token])
	}
	m.Settle(e2e.WaitTimeout)
	m.Verify(true)
}
