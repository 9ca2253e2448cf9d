package bench

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Baseline is the raw performance of the machine, measured alongside the workloads.
type Baseline struct {
	CPUs        int     `json:"cpus"`
	Load        float64 `json:"load"` // 1-minute load average before the benchmark
	Python      string  `json:"python"`
	ForkMS      float64 `json:"pythonForkMs"`         // fork and exit of a child of a bare Python process
	ForkRate    float64 `json:"pythonForksPerSec"`    // sequential
	ForkedJobMS float64 `json:"pythonForkedJobCpuMs"` // CPU time of a fork that reads a JSON job and writes a result
	StartMS     float64 `json:"pythonStartMs"`        // startup and exit of a new interpreter
	FdatasyncMS float64 `json:"fdatasyncMs"`          // median after a write of 300 bytes, in the data directory
	Fdatasync99 float64 `json:"fdatasyncP99Ms"`
}

const forkScript = `
import os, sys, time
n = 300
start = time.perf_counter()
for _ in range(n):
    pid = os.fork()
    if pid == 0:
        os._exit(0)
    os.waitpid(pid, 0)
fork = (time.perf_counter() - start) / n

import gc, json, resource
def cpu():
    return sum(sum(resource.getrusage(who)[:2]) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
jobs, results = os.pipe(), os.pipe()
gc.freeze()
start = cpu()
for _ in range(n):
    os.write(jobs[1], b'{"arguments": [1]}')
    pid = os.fork()
    if pid == 0:
        job = json.loads(os.read(jobs[0], 100))
        os.write(results[1], json.dumps({"result": job["arguments"][0]}).encode())
        os._exit(0)
    os.read(results[0], 100)
    os.waitpid(pid, 0)
print(sys.version.split()[0], fork, (cpu() - start) / n, sys.executable)
`

// MeasureBaseline measures the machine, using the given interpreter and the disk that holds dir.
func MeasureBaseline(ctx context.Context, python, dir string, cpus int) (Baseline, error) {
	if python == "" {
		python = "python3"
	}
	base := Baseline{CPUs: cpus}
	if text, err := os.ReadFile("/proc/loadavg"); err == nil {
		base.Load, _ = strconv.ParseFloat(strings.Fields(string(text))[0], 64)
	}
	out, err := exec.CommandContext(ctx, python, "-I", "-S", "-c", forkScript).Output()
	if err != nil {
		return base, fmt.Errorf("measure the fork time of %s: %w", python, err)
	}
	fields := strings.SplitN(strings.TrimSpace(string(out)), " ", 4)
	if len(fields) != 4 {
		return base, fmt.Errorf("measure the fork time of %s: unexpected output %q", python, out)
	}
	seconds, err := strconv.ParseFloat(fields[1], 64)
	jobSeconds, jobErr := strconv.ParseFloat(fields[2], 64)
	if err != nil || jobErr != nil || seconds <= 0 {
		return base, fmt.Errorf("measure the fork time of %s: unexpected output %q", python, out)
	}
	base.Python, base.ForkMS, base.ForkRate = fields[0], round(seconds*1000), round(1/seconds)
	base.ForkedJobMS = round(jobSeconds * 1000)
	// python may be a wrapper script that locates the interpreter; nodes start the interpreter
	// directly.
	if fields[3] != "" {
		python = fields[3]
	}
	var starts []time.Duration
	for range 10 {
		start := time.Now()
		if err := exec.CommandContext(ctx, python, "-c", "pass").Run(); err != nil {
			return base, fmt.Errorf("start %s: %w", python, err)
		}
		starts = append(starts, time.Since(start))
	}
	slices.Sort(starts)
	base.StartMS = ms(percentile(starts, 0.5))
	syncs, err := measureFdatasync(filepath.Join(dir, "fdatasync"))
	if err != nil {
		return base, err
	}
	base.FdatasyncMS, base.Fdatasync99 = ms(percentile(syncs, 0.5)), ms(percentile(syncs, 0.99))
	return base, nil
}

func measureFdatasync(path string) ([]time.Duration, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, fmt.Errorf("measure fdatasync: %w", err)
	}
	defer func() { _ = f.Close(); _ = os.Remove(path) }()
	row := make([]byte, 300)
	var durations []time.Duration
	for range 300 {
		if _, err := f.Write(row); err != nil {
			return nil, fmt.Errorf("measure fdatasync: %w", err)
		}
		start := time.Now()
		if err := fdatasync(f); err != nil {
			return nil, fmt.Errorf("measure fdatasync: %w", err)
		}
		durations = append(durations, time.Since(start))
	}
	slices.Sort(durations)
	return durations, nil
}

// Memory is the resident memory of the mesh, in MiB.
type Memory struct {
	Nodes    []float64 `json:"nodesMiB"`     // each node's process
	Children int       `json:"children"`     // number of descendants of the nodes
	PythonMB float64   `json:"childrenMiB"`  // their total proportional set size (PSS)
	PeakNode float64   `json:"peakNodeMiB"`  // highest peak of any node
	CPU      float64   `json:"nodesCpuSec"`  // CPU time of the nodes so far
	ChildCPU float64   `json:"reapedCpuSec"` // CPU time of processes that the nodes have reaped
}

// MeasureMemory measures the node processes and all their descendants.
func MeasureMemory(pids []int) (Memory, error) {
	var m Memory
	descendantPIDs := descendants(pids)
	for _, pid := range pids {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err != nil {
			return m, fmt.Errorf("read the memory of node process %d: %w", pid, err)
		}
		m.Nodes = append(m.Nodes, round(parseNumber(string(status), "VmRSS:")/1024))
		m.PeakNode = max(m.PeakNode, round(parseNumber(string(status), "VmHWM:")/1024))
		self, reaped := cpuTimes(pid)
		m.CPU, m.ChildCPU = m.CPU+self, m.ChildCPU+reaped
	}
	total := 0.0
	for _, pid := range descendantPIDs {
		rollup, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
		if err != nil {
			continue // the process just exited
		}
		m.Children++
		total += parseNumber(string(rollup), "Pss:")
	}
	m.PythonMB = round(total / 1024)
	return m, nil
}

// parseNumber returns the number in the line that starts with key, such as "VmRSS: 1234 kB".
func parseNumber(text, key string) float64 {
	for l := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(l, key); ok {
			n, _ := strconv.ParseFloat(strings.Fields(rest)[0], 64)
			return n
		}
	}
	return 0
}

// stat returns the fields of /proc/PID/stat after the command name, which may contain any
// character.
func stat(pid int) []string {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return nil
	}
	return strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
}

// cpuTimes returns the CPU time of a process and of its reaped children, in seconds. The kernel
// reports the latter in units of 1/100 s.
func cpuTimes(pid int) (self, reaped float64) {
	f := stat(pid)
	if len(f) < 15 {
		return 0, 0
	}
	var cpuClock unix.Timespec
	if unix.ClockGettime(int32(^pid<<3|2), &cpuClock) != nil { // the ID that clock_getcpuclockid returns
		return 0, 0
	}
	user, _ := strconv.ParseFloat(f[13], 64)
	system, _ := strconv.ParseFloat(f[14], 64)
	return time.Duration(cpuClock.Nano()).Seconds(), (user + system) / 100
}

// descendants returns the PIDs of all descendants of roots.
func descendants(roots []int) []int {
	children := map[int][]int{}
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		if f := stat(pid); len(f) > 1 {
			parent, _ := strconv.Atoi(f[1])
			children[parent] = append(children[parent], pid)
		}
	}
	var found []int
	queue := slices.Clone(roots)
	for len(queue) > 0 {
		next := children[queue[0]]
		found, queue = append(found, next...), append(queue[1:], next...)
	}
	return found
}
