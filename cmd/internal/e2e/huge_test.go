package e2e

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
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
	slow(t) // not parallel: with other meshes running, Python gets too little CPU time to process this much data
	mib, err := strconv.Atoi(cmp.Or(os.Getenv("COFLUX_HUGE_MIB"), "200"))
	if err != nil {
		t.Fatal(err)
	}
	m := newMesh(t)
	m.write("huge.py", hugeValueModule)
	for i := range 3 {
		m.add("--repo", "huge", "--provides", fmt.Sprintf("node:n%d", i+1))
	}
	m.ready()
	sum := sha256.New()
	for i := range mib {
		for range 262144 {
			_, _ = sum.Write([]byte{byte(i >> 24), byte(i >> 16), byte(i >> 8), byte(i)})
		}
	}
	want := fmt.Sprintf(`[%d, "%x"]`, mib<<20, sum.Sum(nil))
	before := map[*node]int{}
	for _, n := range m.nodes {
		before[n] = residentMemory(t, n.pid(), "VmRSS") >> 20
	}
	n := m.nodes[2]
	start := time.Now()
	run := n.expectCLI("^R", "submit", "huge/produce", fmt.Sprint(mib))
	n.expectCLI(fmt.Sprintf(`"format": "bytes",\s+"bytes": %d\s*\}`, mib<<20), "runs", "result", run)
	t.Logf("%d MiB were created and stored on three nodes in %s", mib, time.Since(start).Round(time.Millisecond))
	m.nodes[0].hardKill()
	start = time.Now()
	digestRun := n.expectCLI("^R", "submit", "huge/consume", fmt.Sprintf("%q", run+":1:1"))
	if o := n.cli("runs", "result", digestRun); !strings.Contains(o.stdout, want) {
		t.Errorf("%s, want %s", o, want)
	}
	t.Logf("the value was read on another node in %s", time.Since(start).Round(time.Millisecond))
	for _, n := range m.nodes[1:] {
		if growth := residentMemory(t, n.pid(), "VmHWM")>>20 - before[n]; growth > 100 {
			t.Errorf("the memory usage of %s grew by %d MiB", n.name, growth)
		} else {
			t.Logf("the memory usage of %s grew by %d MiB", n.name, growth)
		}
	}
}
