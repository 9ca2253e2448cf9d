package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// markedPIDs returns the live processes that belong to any boot of the nodes with the given IDs:
// executors, their children, and guards. Zombies have no environment and are not listed.
func markedPIDs(ids ...string) (pids []int) {
	files, err := filepath.Glob("/proc/[0-9]*/environ")
	if err != nil {
		panic(err)
	}
	for _, file := range files {
		env, err := os.ReadFile(file)
		if err != nil {
			continue // the process has exited
		}
		for _, v := range strings.Split(string(env), "\x00") {
			name, boot, _ := strings.Cut(v, "=")
			id, _, _ := strings.Cut(boot, "/")
			if (name == "COFLUX_BOOT" || name == "COFLUX_GUARD_BOOT") && id != "" && slices.Contains(ids, id) {
				pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
				pids = append(pids, pid)
				break
			}
		}
	}
	return pids
}

// ExecutorPIDs returns the node's executors and their children, but not its guards.
func ExecutorPIDs(id string) []int { return pidsWithEnv(id, "COFLUX_BOOT="+id+"/") }

// ExecutorPIDsOfBoot is like ExecutorPIDs for a single boot, given as "node id/boot".
func ExecutorPIDsOfBoot(boot string) []int {
	id, _, _ := strings.Cut(boot, "/")
	return pidsWithEnv(id, "COFLUX_BOOT="+boot+"\x00")
}

// pidsWithEnv returns the marked processes that have an environment entry with the given prefix.
func pidsWithEnv(id, prefix string) (pids []int) {
	for _, pid := range markedPIDs(id) {
		env, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
		if err == nil && strings.Contains("\x00"+string(env)+"\x00", "\x00"+prefix) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// GuardPIDs returns the guard processes of a node.
func GuardPIDs(id string) []int {
	executors := ExecutorPIDs(id)
	return slices.DeleteFunc(pidsWithEnv(id, "COFLUX_GUARD_BOOT="+id+"/"), func(pid int) bool { return slices.Contains(executors, pid) })
}

// Alive reports whether a process exists and is not a zombie.
func Alive(pid int) bool { return !slices.Contains([]string{"", "Z", "X"}, processState(pid)) }

// CanRun reports whether a process is alive, and is not paused by its supervisor.
func CanRun(pid int) bool { return Alive(pid) && processState(pid) != "t" }

func processState(pid int) string {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, rest, _ := strings.Cut(string(stat), ") ")
	state, _, _ := strings.Cut(rest, " ")
	return state
}

// cleanUpProcesses ensures that no process of the mesh remains once all its nodes are dead. Task
// processes exit on their own. A guard would keep trying to notify the peers for a while, so it is
// stopped early.
func (m *Mesh) cleanUpProcesses() {
	m.T.Helper()
	var ids []string
	for _, n := range m.Nodes {
		if n.ID != "" {
			ids = append(ids, n.ID)
		}
	}
	problem := Poll(10*time.Second, func() string {
		for _, id := range ids {
			if pids := ExecutorPIDs(id); len(pids) > 0 {
				return fmt.Sprintf("task processes %v are still running", pids)
			}
		}
		return ""
	})
	if problem != "" {
		m.T.Errorf("after all nodes stopped, %s", problem)
	}
	for _, pid := range markedPIDs(ids...) {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}
