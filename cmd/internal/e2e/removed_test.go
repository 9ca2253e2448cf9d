package e2e

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"
)

// removedExitStatus is the exit status of a node that was removed from its mesh.
const removedExitStatus = 31

// TestRemovedNodeCannotRestart restarts a removed node, as a service manager and a container
// runtime do. A service manager checks the exit status. A container runtime does not, so in a
// container the process keeps running.
func TestRemovedNodeCannotRestart(t *testing.T) {
	slow(t)
	t.Parallel()
	const removedMessage = "was removed from its mesh"
	m := startMesh(t, 3)
	n := m.nodes[2]
	if out, err := m.coflux(m.nodes[0], "nodes", "remove", n.name); err != nil || !strings.Contains(out, "does not survive the loss of a voter") {
		t.Fatal(out, err)
	}
	for range 2 {
		if status := n.wait(t, waitTimeout); status != removedExitStatus || !strings.Contains(n.tail(1), removedMessage) {
			t.Fatalf("the node exited with status %d:\n%s", status, n.tail(3))
		}
		n.start()
	}
	n.wait(t, waitTimeout)
	if os.Geteuid() != 0 {
		t.Skip("creating a PID namespace requires root")
	}
	n.proc = launchInNamespaces(t, syscall.CLONE_NEWPID, n.log, m.dir, append([]string{n.program}, n.args...))
	await(t, waitTimeout, func() string {
		if !strings.Contains(n.tail(1), "until it is stopped") {
			return "the node has not logged that it is waiting: " + n.tail(3)
		}
		return ""
	})
	n.signal(t, syscall.SIGTERM)
	if status := n.wait(t, 10*time.Second); status != removedExitStatus {
		t.Errorf("the node exited with status %d:\n%s", status, n.tail(3))
	}
}
