//go:build e2e

package faults

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// slowDisk adds delay to each fsync of the node, until the returned function is called.
func slowDisk(n *e2e.Node, delay time.Duration) (restore func()) {
	n.Mesh.T.Helper()
	strace, err := exec.LookPath("strace")
	if err != nil {
		n.Mesh.T.Skip("simulating slow disks requires strace, which is not installed")
	}
	traceFile := filepath.Join(n.Mesh.Dir, n.Name+".fsyncs")
	p := e2e.Launch(n.Mesh.T, n.Log, n.Mesh.Dir, []string{strace, "-f", "-q", "-p", fmt.Sprint(n.PID()), "-o", traceFile, "-e", "trace=fsync,fdatasync",
		"-e", fmt.Sprintf("inject=fsync,fdatasync:delay_enter=%d", delay.Microseconds())})
	e2e.Await(n.Mesh.T, e2e.WaitTimeout, func() string {
		if !p.Running() {
			n.Mesh.T.Skipf("cannot trace a process here: %s", n.Tail(3))
		}
		if tracer(n) == 0 {
			return "not traced yet"
		}
		return ""
	})
	return func() {
		n.Mesh.T.Helper()
		p.Signal(n.Mesh.T, syscall.SIGTERM)
		<-p.Done
		data, _ := os.ReadFile(traceFile)
		if count := strings.Count(string(data), "(DELAYED)"); count < 5 {
			n.Mesh.T.Errorf("only %d fsyncs on %s were delayed", count, n.Name)
		} else {
			n.Mesh.T.Logf("%d fsyncs on %s were delayed", count, n.Name)
		}
	}
}

// tracer returns the PID of the process that traces the node, or 0 if there is none.
func tracer(n *e2e.Node) (pid int) {
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	_, rest, _ := strings.Cut(string(data), "TracerPid:")
	_, _ = fmt.Sscan(rest, &pid)
	return pid
}

// TestSlowDisks slows down a follower's disk and then the leader's, while writing values, files and
// log lines that all nodes must store. Nothing is lost, and a slow follower does not cause the
// leader to lose leadership.
func TestSlowDisks(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("flows.py", e2e.Flows+linePrinterWorkflow)
	for range 3 {
		m.Add("--repo", "flows")
	}
	m.Ready()
	leader := m.Leader()
	printingRun := m.Submit(leader, "print_lines", "s", "s")
	runner := m.NodeOfEffect(m.AwaitStart("s"))
	runs := map[string]string{} // values by run
	for _, victim := range []*e2e.Node{m.Others(leader, runner)[0], leader} {
		restore := slowDisk(victim, 200*time.Millisecond)
		for i, n := range m.Nodes {
			text := strings.Repeat(fmt.Sprintf("%s%d", victim.Name, i), 5000)
			runs[m.Submit(n, "single", text, "")] = text
			file := filepath.Join(m.Dir, fmt.Sprintf("file-%s-%d", victim.Name, i))
			if err := os.WriteFile(file, []byte(text+"file"), 0o600); err != nil {
				t.Fatal(err)
			}
			o := n.CLI("blobs", "put", file)
			if o.Status != 0 {
				t.Fatal(o)
			}
			for _, reader := range m.Nodes {
				checkBlob(reader, strings.TrimSpace(o.Stdout), file)
			}
		}
		for run, text := range runs {
			for _, n := range m.Nodes {
				m.AwaitValue(n, run)
				if o := n.CLI("runs", "result", run); !strings.Contains(o.Stdout, text) {
					t.Errorf("%s returned %.200s for %.40s", n.Name, o, text)
				}
			}
		}
		restore()
		if victim != leader && m.Leader() != leader {
			t.Errorf("%s is no longer the leader, because the disk of %s is slow", leader.Name, victim.Name)
		}
	}
	m.OpenGate("s")
	total := e2e.Compact(m.Value(leader, printingRun))
	for _, n := range m.Nodes {
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if got := fmt.Sprint(countLogLines(m, n, printingRun)); got != total {
				return fmt.Sprintf("%s shows %s lines, want %s", n.Name, got, total)
			}
			return ""
		})
	}
	m.Settle(e2e.WaitTimeout)
	m.Verify(true)
}

// TestAssetsOnSlowDisks stores files and passes them between tasks while one of the nodes that hold
// them has a slow disk.
func TestAssetsOnSlowDisks(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("asset_flows.py", e2e.AssetsModule)
	for range 3 {
		m.Add("--repo", "asset_flows")
	}
	m.Ready()
	victim := m.Others(m.Leader())[0]
	restore := slowDisk(victim, 200*time.Millisecond)
	o := m.Leader().CLI("submit", "asset_flows/pass_assets", "20", `"slow"`, "-o", "json")
	if o.Status != 0 {
		t.Fatal(o)
	}
	restore()
	run := strings.Split(slices.Sorted(maps.Keys(e2e.Decode[client.Run](t, o.Stdout).Steps))[0], ":")[0]
	for _, n := range m.Nodes {
		if o := n.CLI("runs", "result", run); !strings.Contains(o.Stdout, "slow 19") || strings.Count(o.Stdout, "all/d") != 20 {
			t.Errorf("some files are missing: %s", o)
		}
	}
}

// TestSlowLeaderTransfersLeadership slows down the leader's disk while runs are submitted. A node
// with a fast disk becomes the leader, and remains so after the slow disk recovers.
func TestSlowLeaderTransfersLeadership(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("flows.py", e2e.Flows)
	for range 3 {
		m.Add("--repo", "flows")
	}
	m.Ready()
	victim := m.Leader()
	other := m.Others(victim)[0]
	timeSubmissions := func(prefix string, n int) (latencies []time.Duration) {
		for i := range n {
			submitStart := time.Now()
			m.Submit(other, "single", fmt.Sprint(prefix, i), "")
			latencies = append(latencies, time.Since(submitStart).Round(time.Millisecond))
		}
		slices.Sort(latencies)
		return latencies
	}
	t.Logf("median submit latency: %s", timeSubmissions("before", 10)[5])
	restore := slowDisk(victim, 200*time.Millisecond)
	start := time.Now()
	for i := 0; m.Leader() == victim; i++ {
		if time.Since(start) > e2e.WaitTimeout {
			t.Fatalf("%s is still the leader, on a disk that takes 200 ms for each sync", victim.Name)
		}
		t.Logf("median submit latency: %s", timeSubmissions(fmt.Sprint("slow", i, "-"), 5)[2])
	}
	next := m.Leader()
	t.Logf("%s became the leader after %s; median submit latency: %s", next.Name, time.Since(start).Round(time.Second), timeSubmissions("after", 20)[10])
	restore()
	timeSubmissions("again", 20)
	if leader := m.Leader(); leader != next {
		t.Errorf("leadership moved from %s to %s", next.Name, leader.Name)
	}
	m.Settle(e2e.WaitTimeout)
	m.Verify(true)
}
