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
	// nodeGroup is the control group that a node moves to, because a group with processes in it cannot bound others below it.
	nodeGroup = "coflux-node"
	// groupPrefix begins the name of every Group.
	groupPrefix = "coflux-executor"
)

// Groups is the directory in which control groups (cgroup v2) are made.
type Groups struct {
	Dir string // "" = none can be made here
	Why string // and the reason
}

// moving is held while this process may change its own group.
var moving sync.Mutex

// OpenGroups looks for a group in which this process may make others. That is the group that it runs in, if it is alone there. If an earlier
// call or a service manager has made that group for the node (systemd: DelegateSubgroup=coflux-node), it is the one above.
func OpenGroups() Groups {
	moving.Lock()
	defer moving.Unlock()
	own, err := ownGroup()
	if err != nil {
		return Groups{Why: err.Error()}
	}
	dir := own
	if filepath.Base(own) == nodeGroup {
		dir = filepath.Dir(own)
	}
	if err := enableMemory(dir); err != nil {
		return Groups{Why: fmt.Sprintf("the control group %s cannot be used: %v", dir, err)}
	}
	if setGroup(dir, "cgroup.subtree_control", "+cpu") == nil {
		setWeight(filepath.Join(dir, nodeGroup), float64(runtime.NumCPU()+2)) // more than all executions that fit the machine
	}
	return Groups{Dir: dir}
}

// ownGroup is the directory of the control group of this process.
func ownGroup() (string, error) {
	b, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", errors.New("there are no control groups")
	}
	path := ""
	for line := range strings.Lines(string(b)) {
		if rest, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
			path = rest
		}
	}
	mount, root, err := groupMount()
	if err != nil || path == "" {
		return "", errors.New("there are no control groups of version 2")
	}
	below, err := filepath.Rel(root, path)
	if err != nil || below == ".." || strings.HasPrefix(below, "../") {
		return "", fmt.Errorf("the control group %s is not among those that are mounted", path)
	}
	return filepath.Join(mount, below), nil
}

// groupMount is where control groups of version 2 are mounted, and which of them is the uppermost there.
func groupMount() (mount, root string, err error) {
	b, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return "", "", err
	}
	for line := range strings.Lines(string(b)) {
		before, after, _ := strings.Cut(line, " - ")
		fields := strings.Fields(before)
		if len(fields) > 4 && strings.HasPrefix(after, "cgroup2 ") {
			return fields[4], fields[3], nil
		}
	}
	return "", "", fs.ErrNotExist
}

// enableMemory lets groups in dir have limits of memory. If this process is in dir itself, and alone, it moves down.
func enableMemory(dir string) error {
	if !slices.Contains(words(filepath.Join(dir, "cgroup.controllers")), "memory") {
		return errors.New("it has no control of memory")
	}
	if _, err := os.Stat(filepath.Join(dir, "cgroup.type")); err == nil { // it is not the root, which may have processes
		me := strconv.Itoa(os.Getpid())
		switch in := words(filepath.Join(dir, "cgroup.procs")); {
		case len(in) == 0:
		case !slices.Equal(in, []string{me}):
			return errors.New("other processes run in it; let the node be a service of its own (systemd: Delegate=memory)")
		default:
			leaf := filepath.Join(dir, nodeGroup)
			if err := os.Mkdir(leaf, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
				return err
			}
			if err := setGroup(leaf, "cgroup.procs", me); err != nil {
				return err
			}
		}
	}
	if slices.Contains(words(filepath.Join(dir, "cgroup.subtree_control")), "memory") {
		return nil
	}
	return setGroup(dir, "cgroup.subtree_control", "+memory")
}

// Sweep removes empty groups that an earlier node left because it was killed.
func (g Groups) Sweep() {
	if g.Dir == "" {
		return
	}
	left, _ := filepath.Glob(filepath.Join(g.Dir, groupPrefix+"*"))
	for _, dir := range left {
		os.Remove(dir)
	}
}

// words reads a file of a control group; nil if there is none.
func words(file string) []string {
	b, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	return strings.Fields(string(b))
}

// setGroup writes a file of a control group, which must be there: elsewhere writing would only make one.
func setGroup(dir, file, value string) error {
	f, err := os.OpenFile(filepath.Join(dir, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}
