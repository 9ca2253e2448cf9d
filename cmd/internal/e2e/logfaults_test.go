package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestLogsSurviveReplicaFailures runs a task that logs while the disk of one log replica is
// completely full, and while another replica is killed and restarted during replication. Every node
// must show every line once, in order.
func TestLogsSurviveReplicaFailures(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	m.write("flows.py", flows+linePrinterWorkflow)
	for i := range 3 {
		m.mountSmallDisk(fmt.Sprint("n", i+1), 160)
		m.add("--repo", "flows", "--disk-reserve", "40MiB")
	}
	m.ready()
	run := m.submit(m.leader(), "print_lines", "c", "c")
	runner := m.nodeOfEffect(m.awaitStart("c"))
	others := m.others(runner)
	awaitMoreLines := func(count int) {
		t.Helper()
		want := m.linesPrintedBefore("c", time.Now()) + count
		await(t, waitTimeout, func() string {
			if m.linesPrintedBefore("c", time.Now()) < want {
				return "the task is not printing"
			}
			return ""
		})
	}
	awaitMoreLines(300)
	others[0].fillDisk(0)
	awaitMoreLines(300)
	others[0].freeDisk()
	others[1].hardKill()
	awaitMoreLines(300)
	others[1].start()
	m.ready()
	awaitMoreLines(300)
	runner.fillDisk(0) // the executing node; the other nodes store the lines
	awaitMoreLines(300)
	runner.freeDisk()
	m.openGate("c")
	total := compact(m.value(others[0], run))
	printed, err := os.ReadFile(filepath.Join(m.code, "timestamps-c"))
	if err != nil || fmt.Sprint(strings.Count(string(printed), "\n")) != total {
		t.Fatalf("the task printed %s lines, but recorded a different number: %v", total, err)
	}
	for _, n := range m.nodes {
		await(t, waitTimeout, func() string {
			if got := fmt.Sprint(m.countLogLines(n, run)); got != total {
				return fmt.Sprintf("%s shows %s lines, want %s", n.name, got, total)
			}
			return ""
		})
	}
}
