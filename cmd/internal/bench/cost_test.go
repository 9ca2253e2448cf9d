package bench

import (
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// The usage of a process includes that of its live and reaped descendants.
func TestProcessCost(t *testing.T) {
	t.Parallel()
	const script = `
import os, sys
def work():
    memory = bytearray(b"x") * (8 << 20)
    for _ in range(1000):
        os.write(1, b"")
    while sum(os.times()[:2]) < 0.05:
        pass
if os.fork() == 0:
    work()
    os._exit(0)
os.wait()
if os.fork() == 0:
    work()
    print("ready", flush=True)
sys.stdin.read()
`
	cmd := exec.Command("python3", "-c", script)
	input, _ := cmd.StdinPipe()
	output, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { input.Close(); cmd.Wait() }()
	if _, err := output.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	_, accountingErr := os.Stat("/proc/self/io")
	if cost := processCost([]int{cmd.Process.Pid}); cost.CPU < 80 || cost.Syscalls < 2000 && accountingErr == nil || cost.PageFaults < 500 {
		t.Errorf("%+v", cost)
	}
}

// A cost counts as a regression if it is more than 10% higher in most rounds.
func TestCostComparison(t *testing.T) {
	t.Parallel()
	other := slices.Repeat([]Cost{{CPU: 2, PageFaults: 2, Syscalls: 20, Commits: 2}}, 3)
	this := []Cost{{CPU: 4, PageFaults: 9, Syscalls: 23, Commits: 3}, {CPU: 2.2, PageFaults: 9, Syscalls: 23, Commits: 3}, {CPU: 2, PageFaults: 9, Syscalls: 20, Commits: 3}}
	comparisons := slices.Concat(compareCosts(costWorkload{name: "W2"}, this, other), compareCosts(costWorkload{name: "W3", timingDependent: true}, other, this))
	want := [][]string{
		{"Workload", "Per call", "This version", "The other", "Median ratio"},
		{"W2", "CPU ms", "2.2", "2", "1.10"},
		{"W2", "I/O syscalls", "23", "20", "1.15"},
		{"W2", "Commits", "3", "2", "1.50"},
		{"W3", "CPU ms", "2", "2.2", "0.91"},
		{"W3", "I/O syscalls", "20", "23", "0.87"},
	}
	if diff := cmp.Diff(want, CostComparisonRows(comparisons)); diff != "" {
		t.Error(diff)
	}
	if err := CheckCost(comparisons); err == nil || err.Error() != "a call costs over 10% more than in the other version: W2 (I/O syscalls), W2 (Commits)" {
		t.Error(err)
	}
	if err := CheckCost(comparisons[3:]); err != nil {
		t.Error(err)
	}
}

// A machine that slows down during a round affects both versions alike.
func TestRoundCancelsDrift(t *testing.T) {
	t.Parallel()
	slowdown := 0.0
	means, err := measureRound(func(side int) (*Cost, error) {
		slowdown++
		return &Cost{CPU: slowdown, PageFaults: 600, Syscalls: 30 * float64(1+side), Commits: 3}, nil
	})
	want := [2]Cost{{CPU: 6.5, PageFaults: 600, Syscalls: 30, Commits: 3}, {CPU: 6.5, PageFaults: 600, Syscalls: 60, Commits: 3}}
	if diff := cmp.Diff(want, means, cmpopts.EquateApprox(1e-9, 0)); err != nil || diff != "" {
		t.Error(err, diff)
	}
}

// A reused process has almost no page faults. They are compared once either version has many.
func TestCostComparisonFindsNewPageFaults(t *testing.T) {
	t.Parallel()
	if CheckCost(compareCosts(costWorkload{}, []Cost{{PageFaults: 400}}, []Cost{{}})) == nil {
		t.Error("400 new page faults were accepted")
	}
}

// Rounds are skipped only if they cannot change the result.
func TestRoundsThatCannotFailAreSkipped(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		good, bad int
		want      bool
	}{{0, 0, false}, {5, 0, false}, {6, 0, false}, {7, 0, true}, {6, 1, true}, {5, 2, false}, {6, 3, true}, {5, 6, false}} {
		this := slices.Concat(slices.Repeat([]Cost{{CPU: 10}}, c.good), slices.Repeat([]Cost{{CPU: 12}}, c.bad))
		if got := isCertainToPass(costWorkload{}, this, slices.Repeat([]Cost{{CPU: 10}}, len(this))); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
