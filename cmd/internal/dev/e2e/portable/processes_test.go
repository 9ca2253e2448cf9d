//go:build e2e

package portable

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

type process struct {
	pid, parent, group int
	started            int64 // it tells apart processes with the same ID
}

func (p process) isAmong(processes []process) bool {
	return slices.ContainsFunc(processes, func(other process) bool { return other.pid == p.pid && other.started == p.started })
}

func awaitExit(t *testing.T, pid int) {
	t.Helper()
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if slices.ContainsFunc(liveProcesses(t), func(p process) bool { return p.pid == pid }) {
			return fmt.Sprintf("process %d is still running", pid)
		}
		return ""
	})
}

// generations returns a process, its children, its grandchildren and so on. An orphan comes after the
// leader of its group.
func generations(t *testing.T, root int) (found [][]process) {
	remaining := liveProcesses(t)
	isNext := func(p process) bool { return p.pid == root }
	for slices.ContainsFunc(remaining, isNext) {
		generation := slices.DeleteFunc(slices.Clone(remaining), func(p process) bool { return !isNext(p) })
		found, remaining = append(found, generation), slices.DeleteFunc(remaining, isNext)
		isNext = func(p process) bool {
			return slices.ContainsFunc(generation, func(older process) bool { return older.pid == p.parent || older.pid == p.group })
		}
	}
	return found
}

func TestDevLeavesNoProcess(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name        string
		signal      syscall.Signal
		generations int // coflux dev, the nodes, and their supervisors
	}{
		{"SIGINT", syscall.SIGINT, 1},
		{"SIGTERM", syscall.SIGTERM, 1},
		{"SIGKILL", syscall.SIGKILL, 1},
		{"all_killed", syscall.SIGKILL, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			tree := startBusyMesh(t)
			targets := slices.Concat(tree[:c.generations]...)
			if len(targets) > 1 { // so that none of them can react to the death of another
				signalAll(t, targets, syscall.SIGSTOP)
			}
			signalAll(t, targets, c.signal)
			e2e.Await(t, e2e.WaitTimeout, func() string {
				live := liveProcesses(t)
				if left := slices.DeleteFunc(slices.Concat(tree...), func(p process) bool { return !p.isAmong(live) }); len(left) > 0 {
					return fmt.Sprintf("%+v are still running, of %+v", left, tree)
				}
				return ""
			})
		})
	}
}

// signalAll signals those of the processes that are still running.
func signalAll(t *testing.T, processes []process, signal syscall.Signal) {
	live := liveProcesses(t)
	for _, p := range processes {
		if p.isAmong(live) {
			_ = syscall.Kill(p.pid, signal) // it may have just exited
		}
	}
}

// startBusyMesh starts coflux dev with a task that ignores SIGTERM, as does its subprocess. It returns
// the generations of its processes.
func startBusyMesh(t *testing.T) [][]process {
	dir, notes := t.TempDir(), t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "flows.py"), []byte(flows(t)), 0o600))
	log := filepath.Join(notes, "dev.log")
	dev := e2e.Launch(t, log, dir, []string{filepath.Join(e2e.Bin, "coflux"), "dev", "--nodes", "2"}, "TMPDIR="+t.TempDir())
	t.Cleanup(func() { dev.Kill(t) })
	var env []string
	e2e.Await(t, e2e.WaitTimeout, func() string {
		out, _ := os.ReadFile(log)
		match := regexp.MustCompile(`(?s)n1 +http://(\S+).*Ready after`).FindSubmatch(out)
		if match == nil {
			return "coflux dev is not ready:\n" + string(out)
		}
		env = []string{"COFLUX_HOST=" + string(match[1])}
		return ""
	})
	if o := e2e.RunBinary(t, dir, env, e2e.WaitTimeout, "coflux", "submit", "--no-wait", "flows/stubborn", notes); o.Status != 0 {
		t.Fatal(o)
	}
	task, child := awaitNote(t, notes, "started"), awaitNote(t, notes, "child")
	tree := generations(t, dev.PID())
	t.Cleanup(func() { signalAll(t, slices.Concat(tree...), syscall.SIGKILL) })
	for _, pid := range []int{task, child} {
		if len(tree) < 4 || !slices.ContainsFunc(slices.Concat(tree[3:]...), func(p process) bool { return p.pid == pid }) {
			t.Fatalf("process %d is not below a supervisor in %+v", pid, tree)
		}
	}
	return tree
}
