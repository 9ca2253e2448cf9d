//go:build e2e

package faults

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// floodModule is a module whose workflows write as much output as they can.
const floodModule = `
import os, threading, time
from coflux import workflow
import flows


def write(fd, data):
    while data:
        data = data[os.write(fd, data):]


@workflow()
def all_outputs(seconds):
    """Floods both descriptors and print() concurrently, then writes a 50 MB line and binary data."""
    deadline = time.monotonic() + seconds

    def raw(fd):
        while time.monotonic() < deadline:
            write(fd, (b"y" * 1023 + b"\n") * 64)

    def lines():
        while time.monotonic() < deadline:
            print("line")

    threads = [threading.Thread(target=f, args=a) for f, a in ((raw, (1,)), (raw, (2,)), (lines, ()))]
    for t in threads:
        t.start()
    got = flows.leaf("flooded", "")
    for t in threads:
        t.join()
    for _ in range(50):
        write(1, b"x" * 1000000)
    write(2, bytes(range(256)) * 4096)
    print("final line")
    return got


@workflow()
def write_forever(token):
    flows.effect("start", token)
    while True:
        os.write(1, b"z" * 65536)
`

// memoryBound is how much a node's memory may grow while tasks flood it with output. It covers the
// journal queue (8 MiB), data in flight, and garbage.
const memoryBound = 96 << 20

// residentMemory returns the peak or current memory usage of a process, in bytes.
func residentMemory(t *testing.T, pid int, field string) int {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile(field + `:\s+(\d+) kB`).FindSubmatch(b)
	if m == nil {
		t.Fatalf("no %s in\n%s", field, b)
	}
	n, _ := strconv.Atoi(string(m[1]))
	return n << 10
}

// TestFloodOfOutput runs tasks that write nonstop. The node's memory stays bounded, and both other
// runs and the flooding task's own requests make progress.
func TestFloodOfOutput(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("floods.py", floodModule)
	n := m.Add("--repo", "flows", "--repo", "floods", "--concurrency", "4")
	m.Ready()
	n.ExpectCLI(`^R\w+\n$`, "submit", "flows/hello", `"Joe"`)
	before := residentMemory(t, n.PID(), "VmRSS")

	const seconds = "3" // one second produces more than memoryBound
	run := e2e.SubmitNoWait(n, "floods/all_outputs", seconds)
	otherRuns := 0
	e2e.Await(t, e2e.WaitTimeout, func() string {
		start := time.Now()
		o := n.CLI("submit", "flows/hello", `"Joe"`, "-o", "json")
		if o.Status != 0 || !strings.Contains(o.Stdout, "Hello, Joe!") || time.Since(start) > 10*time.Second {
			t.Fatalf("a concurrent run failed or was too slow during the flood (took %s): %s", time.Since(start), o)
		}
		otherRuns++
		if o := n.CLI("runs", "result", run); o.Status != 0 {
			return "the flooding run has not finished: " + o.String()
		} else if o.Stdout != "\"flooded\"\n" {
			t.Fatalf("unexpected result of the flooding run: %s", o)
		}
		return ""
	})
	peak := residentMemory(t, n.PID(), "VmHWM")
	t.Logf("%d other runs; the node's memory grew from %d to %d MiB", otherRuns, before>>20, peak>>20)
	if peak-before > memoryBound {
		t.Errorf("the node's memory grew from %d to %d MiB", before>>20, peak>>20)
	}
	if o := n.CLI("logs", run); !strings.Contains(o.Stdout, "final line") {
		t.Errorf("the last line is missing: status %d, stderr %s, end of stdout: %.300s", o.Status, o.Stderr, o.Stdout[max(0, len(o.Stdout)-300):])
	}

	run = e2e.SubmitNoWait(n, "floods/write_forever", `"write_forever"`)
	line := m.AwaitStart("write_forever")
	n.ExpectCLI(``, "runs", "cancel", run)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if e2e.Alive(line.PID) {
			return "the cancelled flooding run is still running"
		}
		return ""
	})
}
