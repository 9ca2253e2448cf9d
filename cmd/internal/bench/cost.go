package bench

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"
)

// exitWait is how long a measurement waits for the last processes of a workload to exit. The kernel
// adds their usage to their parent's when they are reaped.
const exitWait = 50 * time.Millisecond

// Cost is the resource usage of the nodes and all their processes. It depends much less on the
// machine's other load than elapsed time does.
type Cost struct {
	CPU        float64 `json:"cpuMs"`
	PageFaults float64 `json:"pageFaults"`
	Syscalls   float64 `json:"syscalls"` // reads and writes, the only ones that Linux always counts
	Commits    float64 `json:"commits"`  // Raft log entries
}

// costNames holds the headings of Cost.values.
var costNames = []string{"CPU ms", "Page faults", "I/O syscalls", "Commits"}

func (c Cost) values() []float64 { return []float64{c.CPU, c.PageFaults, c.Syscalls, c.Commits} }

// measureCost runs work, which makes the given number of calls, and returns the cost of one call.
// The cost is nil if the nodes were not started by this process.
func (b *Bench) measureCost(ctx context.Context, calls int, work func() error) (*Cost, error) {
	if len(b.PIDs) == 0 {
		return nil, work()
	}
	if !b.measuresAllWork {
		time.Sleep(exitWait)
	}
	before, err := b.totalCost(ctx)
	if err != nil {
		return nil, err
	}
	if err := work(); err != nil {
		return nil, err
	}
	time.Sleep(exitWait)
	after, err := b.totalCost(ctx)
	if err != nil {
		return nil, err
	}
	perCall := func(after, before float64) float64 { return round(max(after-before, 0) / float64(calls)) }
	return &Cost{CPU: perCall(after.CPU, before.CPU), PageFaults: perCall(after.PageFaults, before.PageFaults),
		Syscalls: perCall(after.Syscalls, before.Syscalls), Commits: perCall(after.Commits, before.Commits)}, nil
}

// totalCost returns the usage since the nodes started.
func (b *Bench) totalCost(ctx context.Context) (Cost, error) {
	nodes, err := b.Clients[0].Nodes(ctx)
	if err != nil {
		return Cost{}, fmt.Errorf("read the log index: %w", err)
	}
	total := processCost(b.PIDs)
	total.Commits = float64(nodes.Value.Index)
	return total, nil
}

// processCost returns the usage of processes and their descendants, including reaped ones.
func processCost(pids []int) (total Cost) {
	for _, pid := range slices.Concat(pids, descendants(pids)) {
		fields := stat(pid)
		if len(fields) < 15 {
			continue // the process just exited
		}
		self, reaped := cpuTimes(pid)
		total.CPU += (self + reaped) * 1000
		for _, field := range fields[7:11] { // minor and major faults, its own and its children's
			n, _ := strconv.ParseFloat(field, 64)
			total.PageFaults += n
		}
		io, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid)) // some kernels have no I/O accounting
		total.Syscalls += parseNumber(string(io), "syscr:") + parseNumber(string(io), "syscw:")
	}
	return total
}
