package confine

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
)

const (
	// nodeGroup is the cgroup that a node moves to, because a cgroup that contains processes cannot
	// limit its children.
	nodeGroup = "coflux-node"
	// sharedGroup is the cgroup of the Python processes that have none of their own.
	sharedGroup = "coflux-tasks"
	// groupPrefix is the name prefix of every Group.
	groupPrefix = "coflux-executor"
)

// Groups is the directory in which cgroups (v2) are created.
type Groups struct {
	Dir    string // "" if cgroups are unavailable
	Reason string // why they are unavailable
	Shared string // the directory of sharedGroup; "" if it is not used
}

// moveMu is held while this process may change its own cgroup.
var moveMu sync.Mutex

// OpenGroups finds a cgroup in which this process may create child cgroups. It uses the process's
// own cgroup if no other process is in it. If an earlier call or a service manager created that
// cgroup for the node (systemd: DelegateSubgroup=coflux-node), it uses the parent cgroup instead.
func OpenGroups() Groups {
	moveMu.Lock()
	defer moveMu.Unlock()
	own, err := ownGroup()
	if err != nil {
		return Groups{Reason: err.Error()}
	}
	dir := own
	if filepath.Base(own) == nodeGroup {
		dir = filepath.Dir(own)
	}
	if err := enableMemory(dir); err != nil {
		return Groups{Reason: fmt.Sprintf("cannot use cgroup %s: %v", dir, err)}
	}
	if writeGroupFile(dir, "cgroup.subtree_control", "+cpu") == nil {
		setWeight(filepath.Join(dir, nodeGroup), float64(runtime.NumCPU()+2)) // outweighs all executions that fit on the machine
	}
	return Groups{Dir: dir}
}

// WithReserves separates all Python processes from the node's cgroup, and keeps the kernel from
// reclaiming the node's memory for them.
func (g Groups) WithReserves(r Reserves) Groups {
	node, shared := filepath.Join(g.Dir, nodeGroup), filepath.Join(g.Dir, sharedGroup)
	if own, _ := ownGroup(); !r.Enabled || own != node {
		return g
	}
	if err := os.Mkdir(shared, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return g
	}
	setWeight(shared, float64(runtime.NumCPU()))
	writeGroupFile(node, "memory.min", strconv.FormatInt(r.Memory, 10))
	g.Shared = shared
	return g
}

// AddShared moves a new process out of the node's cgroup, if possible.
func (g Groups) AddShared(pid int) {
	if g.Shared != "" {
		writeGroupFile(g.Shared, "cgroup.procs", strconv.Itoa(pid))
	}
}

// enableMemory enables memory limits for the cgroups in dir. If this process is the only one in dir
// itself, it moves to a child cgroup.
func enableMemory(dir string) error {
	if !slices.Contains(readFields(filepath.Join(dir, "cgroup.controllers")), "memory") {
		return errors.New("the memory controller is not available")
	}
	if _, err := os.Stat(filepath.Join(dir, "cgroup.type")); err == nil { // not the root, which may have processes
		self := strconv.Itoa(os.Getpid())
		switch pids := readFields(filepath.Join(dir, "cgroup.procs")); {
		case len(pids) == 0:
		case !slices.Equal(pids, []string{self}):
			return errors.New("it contains other processes; run the node as a separate service (systemd: Delegate=memory)")
		default:
			leaf := filepath.Join(dir, nodeGroup)
			if err := os.Mkdir(leaf, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
				return err
			}
			if err := writeGroupFile(leaf, "cgroup.procs", self); err != nil {
				return err
			}
		}
	}
	if slices.Contains(readFields(filepath.Join(dir, "cgroup.subtree_control")), "memory") {
		return nil
	}
	return writeGroupFile(dir, "cgroup.subtree_control", "+memory")
}

// Sweep removes empty cgroups left by an earlier node that was killed.
func (g Groups) Sweep() {
	if g.Dir == "" {
		return
	}
	stale, _ := filepath.Glob(filepath.Join(g.Dir, groupPrefix+"*"))
	for _, dir := range stale {
		os.Remove(dir)
	}
}

// readFields returns the space-separated fields of a cgroup file, or nil if it does not exist.
func readFields(file string) []string {
	b, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	return strings.Fields(string(b))
}

// writeGroupFile writes a cgroup file. The file must exist, because outside a cgroup a write would
// merely create it.
func writeGroupFile(dir, file, value string) error {
	f, err := os.OpenFile(filepath.Join(dir, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}
