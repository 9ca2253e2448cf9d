package e2e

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

	"github.com/coflux-mesh/coflux/node/api/client"
)

// slowDisk adds delay to each fsync of the node, until the returned function is called.
func (n *node) slowDisk(delay time.Duration) (restore func()) {
	n.m.t.Helper()
	strace, err := exec.LookPath("strace")
	if err != nil {
		n.m.t.Skip("simulating slow disks requires strace, which is not installed")
	}
	traceFile := filepath.Join(n.m.dir, n.name+".fsyncs")
	p := launch(n.m.t, n.log, n.m.dir, []string{strace, "-f", "-q", "-p", fmt.Sprint(n.pid()), "-o", traceFile, "-e", "trace=fsync,fdatasync",
		"-e", fmt.Sprintf("inject=fsync,fdatasync:delay_enter=%d", delay.Microseconds())})
	await(n.m.t, waitTimeout, func() string {
		if !p.running() {
			n.m.t.Skipf("cannot trace a process here: %s", n.tail(3))
		}
		if n.tracer() == 0 {
			return "not traced yet"
		}
		return ""
	})
	return func() {
		n.m.t.Helper()
		p.signal(n.m.t, syscall.SIGTERM)
		<-p.done
		data, _ := os.ReadFile(traceFile)
		if count := strings.Count(string(data), "(DELAYED)"); count < 5 {
			n.m.t.Errorf("only %d fsyncs on %s were delayed", count, n.name)
		} else {
			n.m.t.Logf("%d fsyncs on %s were delayed", count, n.name)
		}
	}
}

// tracer returns the PID of the process that traces the node, or 0 if there is none.
func (n *node) tracer() (pid int) {
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.pid()))
	_, rest, _ := strings.Cut(string(data), "TracerPid:")
	_, _ = fmt.Sscan(rest, &pid)
	return pid
}

// TestSlowDisks slows down a follower's disk and then the leader's, while writing values, files and
// log lines that all nodes must store. Nothing is lost, and a slow follower does not cause the
// leader to lose leadership.
func TestSlowDisks(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	m.write("flows.py", flows+linePrinterWorkflow)
	for range 3 {
		m.add("--repo", "flows")
	}
	m.ready()
	leader := m.leader()
	printingRun := m.submit(leader, "print_lines", "s", "s")
	runner := m.nodeOfEffect(m.awaitStart("s"))
	runs := map[string]string{} // values by run
	for _, victim := range []*node{m.others(leader, runner)[0], leader} {
		restore := victim.slowDisk(200 * time.Millisecond)
		for i, n := range m.nodes {
			text := strings.Repeat(fmt.Sprintf("%s%d", victim.name, i), 5000)
			runs[m.submit(n, "single", text, "")] = text
			file := filepath.Join(m.dir, fmt.Sprintf("file-%s-%d", victim.name, i))
			if err := os.WriteFile(file, []byte(text+"file"), 0o600); err != nil {
				t.Fatal(err)
			}
			o := n.cli("blobs", "put", file)
			if o.status != 0 {
				t.Fatal(o)
			}
			for _, reader := range m.nodes {
				reader.checkBlob(strings.TrimSpace(o.stdout), file)
			}
		}
		for run, text := range runs {
			for _, n := range m.nodes {
				m.awaitValue(n, run)
				if o := n.cli("runs", "result", run); !strings.Contains(o.stdout, text) {
					t.Errorf("%s returned %.200s for %.40s", n.name, o, text)
				}
			}
		}
		restore()
		if victim != leader && m.leader() != leader {
			t.Errorf("%s is no longer the leader, because the disk of %s is slow", leader.name, victim.name)
		}
	}
	m.openGate("s")
	total := compact(m.value(leader, printingRun))
	for _, n := range m.nodes {
		await(t, waitTimeout, func() string {
			if got := fmt.Sprint(m.countLogLines(n, printingRun)); got != total {
				return fmt.Sprintf("%s shows %s lines, want %s", n.name, got, total)
			}
			return ""
		})
	}
	m.settle(waitTimeout)
	m.verify(true)
}

// TestAssetsOnSlowDisks stores files and passes them between tasks while one of the nodes that hold
// them has a slow disk.
func TestAssetsOnSlowDisks(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	m.write("asset_flows.py", assetsModule)
	for range 3 {
		m.add("--repo", "asset_flows")
	}
	m.ready()
	victim := m.others(m.leader())[0]
	restore := victim.slowDisk(200 * time.Millisecond)
	o := m.leader().cli("submit", "asset_flows/pass_assets", "20", `"slow"`, "-o", "json")
	if o.status != 0 {
		t.Fatal(o)
	}
	restore()
	run := strings.Split(slices.Sorted(maps.Keys(decode[client.Run](t, o.stdout).Steps))[0], ":")[0]
	for _, n := range m.nodes {
		if o := n.cli("runs", "result", run); !strings.Contains(o.stdout, "slow 19") || strings.Count(o.stdout, "all/d") != 20 {
			t.Errorf("some files are missing: %s", o)
		}
	}
}

// TestSlowLeaderTransfersLeadership slows down the leader's disk while runs are submitted. A node
// with a fast disk becomes the leader, and remains so after the slow disk recovers.
func TestSlowLeaderTransfersLeadership(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	m.write("flows.py", flows)
	for range 3 {
		m.add("--repo", "flows")
	}
	m.ready()
	victim := m.leader()
	other := m.others(victim)[0]
	timeSubmissions := func(prefix string, n int) (latencies []time.Duration) {
		for i := range n {
			submitStart := time.Now()
			m.submit(other, "single", fmt.Sprint(prefix, i), "")
			latencies = append(latencies, time.Since(submitStart).Round(time.Millisecond))
		}
		slices.Sort(latencies)
		return latencies
	}
	t.Logf("median submit latency: %s", timeSubmissions("before", 10)[5])
	restore := victim.slowDisk(200 * time.Millisecond)
	start := time.Now()
	for i := 0; m.leader() == victim; i++ {
		if time.Since(start) > waitTimeout {
			t.Fatalf("%s is still the leader, on a disk that takes 200 ms for each sync", victim.name)
		}
		t.Logf("median submit latency: %s", timeSubmissions(fmt.Sprint("slow", i, "-"), 5)[2])
	}
	next := m.leader()
	t.Logf("%s became the leader after %s; median submit latency: %s", next.name, time.Since(start).Round(time.Second), timeSubmissions("after", 20)[10])
	restore()
	timeSubmissions("again", 20)
	if leader := m.leader(); leader != next {
		t.Errorf("leadership moved from %s to %s", next.name, leader.name)
	}
	m.settle(waitTimeout)
	m.verify(true)
}
