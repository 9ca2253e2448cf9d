package e2e

import (
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestLongJobOutlivesASilence stops the process of a node for twenty seconds while it runs a job
// that is never tried again: the job goes on, is shown as out of contact, and its result counts.
func TestLongJobOutlivesASilence(t *testing.T) {
	slow(t)
	t.Parallel()
	m := startMesh(t, 3)
	run, body, on := m.runOnFollower("l")
	time.Sleep(15 * time.Second) // it has its longer lease after five
	before := m.sessions(m.leader())
	on.signal(t, syscall.SIGSTOP)
	stopped := time.Now()
	other := m.leader()
	await(t, abandonAfter+late, func() string {
		if o := other.cli("nodes"); !strings.Contains(o.stdout, on.name) || !strings.Contains(o.stdout, "out of contact since") {
			return "nobody sees that the node is out of contact: " + o.stdout
		}
		return ""
	})
	if o := other.cli("runs", "inspect", "--no-wait", "-o", "json", run); !strings.Contains(o.stdout, "ilentSince") {
		t.Errorf("the run does not show it: %s", o)
	}
	time.Sleep(20*time.Second - time.Since(stopped))
	if !alive(body.PID) {
		t.Error("the job was killed")
	}
	m.open(body.Token)
	time.Sleep(time.Second) // it ends while nobody hears it
	on.signal(t, syscall.SIGCONT)
	m.value(other, run)
	for id := range m.sessions(other) {
		if !before[id] {
			t.Errorf("session %s is new", id)
		}
	}
	if started, ended := m.counts(); started[body.Token] != 1 || ended[body.Token] != 1 {
		t.Errorf("it began %d times and ended %d times", started[body.Token], ended[body.Token])
	}
	m.settle(waitTimeout)
	m.verify(true)
}
