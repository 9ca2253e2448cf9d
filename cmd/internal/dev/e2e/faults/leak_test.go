//go:build e2e

package faults

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// resourceCounts counts the operating system resources that a node holds.
type resourceCounts struct {
	processes, descriptors, files, threads int
}

// workDir matches an execution's working or temporary directory, but not its contents. The node
// keeps as many directories for reuse as were in use concurrently.
var workDir = regexp.MustCompile(`/(scratch|tmp-[^/]+/[^/]+)/x[0-9]+$`)

func countResources(n *e2e.Node) (counts resourceCounts) {
	counts.processes = len(e2e.ExecutorPIDs(n.ID))
	fds, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.PID()))
	counts.descriptors = len(fds)
	tasks, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", n.PID()))
	counts.threads = len(tasks)
	for _, dir := range []string{filepath.Join(n.Mesh.Dir, "tmp-"+n.Name), filepath.Join(n.Dir, "scratch")} {
		_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && path != dir && !workDir.MatchString(path) {
				counts.files++
			}
			return nil
		})
	}
	return counts
}

// load submits count short runs through a node and waits for them to finish.
func load(m *e2e.Mesh, n *e2e.Node, prefix string, count int) {
	m.T.Helper()
	var wg sync.WaitGroup
	jobs := make(chan int)
	for range 8 {
		wg.Go(func() {
			for i := range jobs {
				run, err := m.TrySubmit(m.T.Context(), n, []string{"single", "parent"}[i%2], fmt.Sprintf("%s%d", prefix, i), "")
				if err == nil {
					_, err = m.Result(n, run, 2*e2e.WaitTimeout)
				}
				if err != nil {
					m.T.Error(err)
				}
			}
		})
	}
	for i := range count {
		jobs <- i
	}
	close(jobs)
	wg.Wait()
	m.Settle(e2e.WaitTimeout)
}

// countGoroutines stops the node with SIGQUIT and counts the goroutines in its stack dump.
func countGoroutines(n *e2e.Node) (count int) {
	n.Mesh.T.Helper()
	n.Signal(n.Mesh.T, syscall.SIGQUIT)
	n.Wait(n.Mesh.T, e2e.WaitTimeout)
	dump, err := os.ReadFile(n.Log)
	if err != nil {
		n.Mesh.T.Fatal(err)
	}
	return strings.Count("\n"+string(dump), "\ngoroutine ")
}

// TestNothingLeaks executes 300 runs on one node, which must hold the same resources afterwards as
// before. A second node with only a few runs provides the baseline goroutine count.
func TestNothingLeaks(t *testing.T) {
	t.Parallel()
	var baselineCount, finalCount int
	for _, runs := range []int{0, 300} {
		m := e2e.NewMesh(t)
		n := m.Add("--repo", "flows")
		n.HardKill() // restart it with its own temporary directory
		n.Env = []string{"TMPDIR=" + filepath.Join(m.Dir, "tmp-"+n.Name)}
		if err := os.Mkdir(filepath.Join(m.Dir, "tmp-"+n.Name), 0o700); err != nil {
			t.Fatal(err)
		}
		n.Start()
		m.Ready()
		load(m, n, "warm", 40)
		m.Transport.CloseIdleConnections()
		var before resourceCounts
		e2e.Await(t, e2e.WaitTimeout, func() string { // until the warm processes have started
			previous := before
			before = countResources(n)
			if previous != before {
				return "the node's resource counts are still changing"
			}
			return ""
		})
		if runs == 0 {
			m.Transport.CloseIdleConnections()
			baselineCount = countGoroutines(n)
			continue
		}
		load(m, n, "run", runs)
		m.Transport.CloseIdleConnections()
		var current resourceCounts
		problem := e2e.Poll(30*time.Second, func() string {
			if current = countResources(n); current.processes > before.processes || current.descriptors > before.descriptors || current.files > before.files {
				return "the node holds more resources than before"
			}
			return ""
		})
		t.Logf("resources before %d runs: %+v, after: %+v", runs, before, current)
		if problem != "" {
			scratch, _ := filepath.Glob(filepath.Join(n.Dir, "scratch", "*"))
			t.Errorf("resources leaked: before %d runs: %+v, after: %+v; %v %v", runs, before, current, scratch, e2e.ExecutorPIDs(n.ID))
		}
		m.Verify(true)
		m.Transport.CloseIdleConnections()
		finalCount = countGoroutines(n)
	}
	t.Logf("goroutines: %d after a few runs, %d after 300 more", baselineCount, finalCount)
	if finalCount > baselineCount+10 {
		t.Errorf("%d goroutines after a few runs, %d after 300 more", baselineCount, finalCount)
	}
}

// TestNothingSurvivesItsNode stops a node while a task and its child process are running. All of
// the node's processes must exit shortly afterwards.
func TestNothingSurvivesItsNode(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	n := m.Add("--repo", "flows")
	m.Ready()
	for _, shutdown := range []struct {
		name string
		stop func(*e2e.Node)
	}{{"SIGTERM", (*e2e.Node).GracefulStop}, {"kill", (*e2e.Node).HardKill}} {
		m.Submit(n, "spawner", shutdown.name, "never")
		child := 0
		e2e.Await(t, e2e.WaitTimeout, func() string {
			for _, e := range m.Effects() {
				if e.Event == "spawned" && e.Token == shutdown.name {
					child, _ = strconv.Atoi(e.Value)
					return ""
				}
			}
			return "the task has not spawned its child process"
		})
		shutdown.stop(n)
		start := time.Now()
		e2e.Await(t, 2*time.Second, func() string {
			if pids := e2e.ExecutorPIDs(n.ID); len(pids) > 0 || e2e.Alive(child) {
				return fmt.Sprintf("after %s of %s, processes %v are still running; child process running: %v", shutdown.name, n.Name, pids, e2e.Alive(child))
			}
			return ""
		})
		t.Logf("%s: all processes had exited after %s", shutdown.name, time.Since(start).Round(time.Millisecond))
		n.Start()
		m.Ready()
	}
}
