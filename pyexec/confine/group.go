package confine

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Group is the control group of one process with everything that it starts, wherever that goes.
type Group struct {
	dir     string
	bounded bool
}

// The weight of a group that needs one processor, and the highest that Linux takes.
const oneProcessor, maxWeight = 100, 10_000

// New makes a group. memory is its limit in bytes, and processors is its weight; 0 = no limit, and the weight of one.
func (g Groups) New(name string, memory int64, processors float64) (Group, error) {
	if g.Dir == "" {
		return Group{}, errors.New("there is no control group to make others in")
	}
	dir := filepath.Join(g.Dir, groupPrefix+"-"+name)
	os.Remove(dir) // that of an earlier node
	if err := os.Mkdir(dir, 0o755); err != nil {
		return Group{}, err
	}
	if processors > 0 {
		setWeight(dir, processors)
	}
	if memory > 0 {
		setGroup(dir, "memory.swap.max", "0") // an execution over its limit is to fail, not to become slow
		setGroup(dir, "memory.oom.group", "1")
		if err := setGroup(dir, "memory.max", strconv.FormatInt(memory, 10)); err != nil {
			os.Remove(dir)
			return Group{}, err
		}
	}
	return Group{dir, memory > 0}, nil
}

// setWeight does nothing where the node has no control of the processors.
func setWeight(dir string, processors float64) {
	setGroup(dir, "cpu.weight", strconv.Itoa(int(max(1, min(processors*oneProcessor, maxWeight)))))
}

// Add moves a process into the group. Pages that the process shares with the one that forked it are not counted, because they were there before.
func (g Group) Add(pid int) error { return setGroup(g.dir, "cgroup.procs", strconv.Itoa(pid)) }

// GroupUsage is what the processes of a group have used. Sizes are bytes.
type GroupUsage struct {
	CPU  int64 // microseconds
	Peak int64 // the highest memory with the kernel's caches; 0 before Linux 5.19
	// Own is the memory that the processes have now, and Cached what the kernel keeps for them and could give up.
	Own, Cached int64
	// Killed says that the kernel has ended one of them because memory was short, and Exceeded that the reason was the limit of the group.
	Killed, Exceeded bool
}

// Usage reads the figures of the group.
func (g Group) Usage() GroupUsage {
	memory, events := Figures(filepath.Join(g.dir, "memory.stat")), Figures(filepath.Join(g.dir, "memory.events"))
	u := GroupUsage{
		CPU: Figures(filepath.Join(g.dir, "cpu.stat"))["usage_usec"],
		Own: memory["anon"] + memory["shmem"], Cached: memory["file"] - memory["shmem"] + memory["slab_reclaimable"],
		Killed: events["oom_kill"] > 0, Exceeded: events["oom_kill"] > 0 && events["oom"] > 0,
	}
	if peak := words(filepath.Join(g.dir, "memory.peak")); len(peak) == 1 {
		u.Peak, _ = strconv.ParseInt(peak[0], 10, 64)
	}
	return u
}

// Remove removes the group if it is empty. Otherwise it empties the group and returns false: call it again. A limit must not be escaped, so what is left
// under one is killed. A group without a limit only measures, and changes the life of no process: what is left there goes to the group of the node.
func (g Group) Remove() bool {
	if err := os.Remove(g.dir); err == nil || errors.Is(err, fs.ErrNotExist) {
		return true
	}
	if g.bounded {
		setGroup(g.dir, "cgroup.kill", "1")
	} else if own, err := ownGroup(); err == nil {
		for _, pid := range words(filepath.Join(g.dir, "cgroup.procs")) {
			setGroup(own, "cgroup.procs", pid)
		}
	}
	return false
}

// Figures reads a file of the kernel whose lines have a name and a number, such as /proc/PID/status. Sizes become bytes. It gives nothing if the file
// cannot be read.
func Figures(file string) map[string]int64 {
	b, _ := os.ReadFile(file)
	all := map[string]int64{}
	for line := range strings.Lines(string(b)) {
		parts := strings.Fields(line)
		if len(parts) < 2 {
			continue
		}
		n, _ := strconv.ParseInt(parts[1], 10, 64)
		if parts[len(parts)-1] == "kB" {
			n <<= 10
		}
		all[strings.TrimSuffix(parts[0], ":")] = n
	}
	return all
}
