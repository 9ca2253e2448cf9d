//go:build e2e

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestLogsSurviveReplicaFailures runs a task that logs while the disk of one log replica is
// completely full, and while another replica is killed and restarted during replication. Every node
// must show every line once, in order.
func TestLogsSurviveReplicaFailures(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("flows.py", e2e.Flows+linePrinterWorkflow)
	for i := range 3 {
		mountSmallDisk(m, fmt.Sprint("n", i+1), 160)
		m.Add("--repo", "flows", "--disk-reserve", "40MiB")
	}
	m.Ready()
	run := m.Submit(m.Leader(), "print_lines", "c", "c")
	runner := m.NodeOfEffect(m.AwaitStart("c"))
	others := m.Others(runner)
	awaitMoreLines := func(count int) {
		t.Helper()
		want := linesPrintedBefore(m, "c", time.Now()) + count
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if linesPrintedBefore(m, "c", time.Now()) < want {
				return "the task is not printing"
			}
			return ""
		})
	}
	awaitMoreLines(300)
	fillDisk(others[0], 0)
	awaitMoreLines(300)
	freeDisk(others[0])
	others[1].HardKill()
	awaitMoreLines(300)
	others[1].Start()
	m.Ready()
	awaitMoreLines(300)
	fillDisk(runner, 0) // the executing node; the other nodes store the lines
	awaitMoreLines(300)
	freeDisk(runner)
	m.OpenGate("c")
	total := e2e.Compact(m.Value(others[0], run))
	printed, err := os.ReadFile(filepath.Join(m.Code, "timestamps-c"))
	if err != nil || fmt.Sprint(strings.Count(string(printed), "\n")) != total {
		t.Fatalf("the task printed %s lines, but recorded a different number: %v", total, err)
	}
	for _, n := range m.Nodes {
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if got := fmt.Sprint(countLogLines(m, n, run)); got != total {
				return fmt.Sprintf("%s shows %s lines, want %s", n.Name, got, total)
			}
			return ""
		})
	}
}
