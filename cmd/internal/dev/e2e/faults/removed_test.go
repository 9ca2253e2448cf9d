//go:build e2e

package faults

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
)

// TestRemovedNodeCannotRestart restarts a removed node, as a service manager and a container
// runtime do. A service manager checks the exit status. A container runtime does not, so in a
// container the process keeps running.
func TestRemovedNodeCannotRestart(t *testing.T) {
	t.Parallel()
	const removedMessage = "was removed from its mesh"
	m := e2e.StartMesh(t, 3)
	n := m.Nodes[2]
	if out, err := m.Coflux(m.Nodes[0], "nodes", "remove", n.Name); err != nil || !strings.Contains(out, "does not survive the loss of a voter") {
		t.Fatal(out, err)
	}
	for range 2 {
		if status := n.Wait(t, e2e.WaitTimeout); status != e2e.RemovedExitStatus || !strings.Contains(n.Tail(1), removedMessage) {
			t.Fatalf("the node exited with status %d:\n%s", status, n.Tail(3))
		}
		n.Start()
	}
	n.Wait(t, e2e.WaitTimeout)
	sandbox.RequireRoot(t)
	n.Proc = e2e.LaunchInNamespaces(t, syscall.CLONE_NEWPID, n.Log, m.Dir, append([]string{n.Program}, n.Args...))
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if !strings.Contains(n.Tail(1), "until it is stopped") {
			return "the node has not logged that it is waiting: " + n.Tail(3)
		}
		return ""
	})
	n.Signal(t, syscall.SIGTERM)
	if status := n.Wait(t, 10*time.Second); status != e2e.RemovedExitStatus {
		t.Errorf("the node exited with status %d:\n%s", status, n.Tail(3))
	}
}
