package confine

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Group is the cgroup of one process and all its descendants, even if they detach.
type Group struct {
	dir     string
	limited bool
}

// The weight of a cgroup that needs one CPU, and the maximum weight that Linux accepts.
const weightPerCPU, maxWeight = 100, 10_000

// New creates a cgroup. memory is its limit in bytes, or 0 for no limit. cpus determines its
// weight; 0 means the weight of one CPU.
func (g Groups) New(name string, memory int64, cpus float64) (Group, error) {
	if g.Dir == "" {
		return Group{}, errors.New("no parent cgroup is available")
	}
	dir := filepath.Join(g.Dir, groupPrefix+"-"+name)
	os.Remove(dir) // left by an earlier node
	if err := os.Mkdir(dir, 0o755); err != nil {
		return Group{}, err
	}
	if cpus > 0 {
		setWeight(dir, cpus)
	}
	if memory > 0 {
		writeGroupFile(dir, "memory.swap.max", "0") // an execution over its limit should fail, not slow down
		writeGroupFile(dir, "memory.oom.group", "1")
		if err := writeGroupFile(dir, "memory.max", strconv.FormatInt(memory, 10)); err != nil {
			os.Remove(dir)
			return Group{}, err
		}
	}
	return Group{dir, memory > 0}, nil
}

// setWeight sets the CPU weight of a cgroup. It does nothing if the node has no CPU controller.
func setWeight(dir string, cpus float64) {
	writeGroupFile(dir, "cpu.weight", strconv.Itoa(int(max(1, min(cpus*weightPerCPU, maxWeight)))))
}

// Add moves a process into the cgroup. Pages that the process shares with its parent are not
// counted, because they already existed.
func (g Group) Add(pid int) error { return writeGroupFile(g.dir, "cgroup.procs", strconv.Itoa(pid)) }

// GroupUsage is the resource usage of the processes in a cgroup. Sizes are in bytes.
type GroupUsage struct {
	CPU  int64 // microseconds
	Peak int64 // peak memory including kernel caches; 0 before Linux 5.19
	// Unreclaimable is the current memory of the processes, and Cached is the reclaimable memory
	// that the kernel holds for them.
	Unreclaimable, Cached int64
	// OOMKilled reports that the kernel OOM-killed one of the processes, and LimitExceeded that the
	// cause was the cgroup's limit.
	OOMKilled, LimitExceeded bool
}

// Usage reads the metrics of the cgroup.
func (g Group) Usage() GroupUsage {
	memory, events := ReadStats(filepath.Join(g.dir, "memory.stat")), ReadStats(filepath.Join(g.dir, "memory.events"))
	u := GroupUsage{
		CPU:           ReadStats(filepath.Join(g.dir, "cpu.stat"))["usage_usec"],
		Unreclaimable: memory["anon"] + memory["shmem"], Cached: memory["file"] - memory["shmem"] + memory["slab_reclaimable"],
		OOMKilled: events["oom_kill"] > 0, LimitExceeded: events["oom_kill"] > 0 && events["oom"] > 0,
	}
	if peak := readFields(filepath.Join(g.dir, "memory.peak")); len(peak) == 1 {
		u.Peak, _ = strconv.ParseInt(peak[0], 10, 64)
	}
	return u
}

// Remove removes the cgroup if it is empty. Otherwise it empties the cgroup and returns false, and
// must be called again. Processes must not escape a limit, so any that are left in a cgroup with a
// limit are killed. A cgroup without a limit is used only for accounting and must not affect the
// lifetime of any process, so its remaining processes move to the node's cgroup.
func (g Group) Remove() bool {
	if err := os.Remove(g.dir); err == nil || errors.Is(err, fs.ErrNotExist) {
		return true
	}
	if g.limited {
		writeGroupFile(g.dir, "cgroup.kill", "1")
	} else if own, err := ownGroup(); err == nil {
		for _, pid := range readFields(filepath.Join(g.dir, "cgroup.procs")) {
			writeGroupFile(own, "cgroup.procs", pid)
		}
	}
	return false
}

// ReadStats parses a kernel file whose lines have a name and a number, such as /proc/PID/status.
// Sizes are converted to bytes. The result is empty if the file cannot be read.
func ReadStats(file string) map[string]int64 {
	b, _ := os.ReadFile(file)
	stats := map[string]int64{}
	for line := range strings.Lines(string(b)) {
		parts := strings.Fields(line)
		if len(parts) < 2 {
			continue
		}
		n, _ := strconv.ParseInt(parts[1], 10, 64)
		if parts[len(parts)-1] == "kB" {
			n <<= 10
		}
		stats[strings.TrimSuffix(parts[0], ":")] = n
	}
	return stats
}
