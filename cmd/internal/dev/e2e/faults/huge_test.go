//go:build e2e

package faults

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// hugeValueModule is a module that creates values larger than a node's expected memory usage.
const hugeValueModule = `
import hashlib

import coflux as cf


@cf.task(requires={"node": "n1"})
def make(mib):
    return b"".join(i.to_bytes(4, "big") * 262144 for i in range(mib))


@cf.workflow(requires={"node": "n1"})
def produce(mib):
    return make(mib)


@cf.task(requires={"node": "n2"})
def digest(execution):
    value = cf.Execution(execution, "huge", "produce").result()
    return [len(value), hashlib.sha256(value).hexdigest()]


@cf.workflow()
def consume(execution):
    return digest(execution)
`

// TestHugeValue passes a value between tasks on two nodes, which must use little memory for it, and
// reads it after the node that created it is killed. COFLUX_HUGE_MIB sets its size.
func TestHugeValue(t *testing.T) {
	// Not parallel: with other meshes running, Python gets too little CPU time for this much data.
	mib, err := strconv.Atoi(cmp.Or(os.Getenv("COFLUX_HUGE_MIB"), "200"))
	if err != nil {
		t.Fatal(err)
	}
	m := e2e.NewMesh(t)
	m.Write("huge.py", hugeValueModule)
	for i := range 3 {
		m.Add("--repo", "huge", "--provides", fmt.Sprintf("node:n%d", i+1))
	}
	m.Ready()
	sum := sha256.New()
	for i := range mib {
		for range 262144 {
			_, _ = sum.Write([]byte{byte(i >> 24), byte(i >> 16), byte(i >> 8), byte(i)})
		}
	}
	want := fmt.Sprintf(`[%d, "%x"]`, mib<<20, sum.Sum(nil))
	before := map[*e2e.Node]int{}
	for _, n := range m.Nodes {
		before[n] = residentMemory(t, n.PID(), "VmRSS") >> 20
	}
	n := m.Nodes[2]
	start := time.Now()
	run := n.ExpectCLI("^R", "submit", "huge/produce", fmt.Sprint(mib))
	n.ExpectCLI(fmt.Sprintf(`"format": "bytes",\s+"bytes": %d\s*\}`, mib<<20), "runs", "result", run)
	t.Logf("%d MiB were created and stored on three nodes in %s", mib, time.Since(start).Round(time.Millisecond))
	m.Nodes[0].HardKill()
	start = time.Now()
	digestRun := n.ExpectCLI("^R", "submit", "huge/consume", fmt.Sprintf("%q", run+":1:1"))
	if o := n.CLI("runs", "result", digestRun); !strings.Contains(o.Stdout, want) {
		t.Errorf("%s, want %s", o, want)
	}
	t.Logf("the value was read on another node in %s", time.Since(start).Round(time.Millisecond))
	for _, n := range m.Nodes[1:] {
		if growth := residentMemory(t, n.PID(), "VmHWM")>>20 - before[n]; growth > 100 {
			t.Errorf("the memory usage of %s grew by %d MiB", n.Name, growth)
		} else {
			t.Logf("the memory usage of %s grew by %d MiB", n.Name, growth)
		}
	}
}
