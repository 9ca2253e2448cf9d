package e2e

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
)

// resourceCounts counts the operating system resources that a node holds.
type resourceCounts struct {
	processes, descriptors, files, threads int
}

// workDir matches an execution's working or temporary directory, but not its contents. The node
// keeps as many directories for reuse as were in use concurrently.
var workDir = regexp.MustCompile(`/(scratch|tmp-[^/]+/[^/]+)/x[0-9]+$`)

func (n *node) countResources() (counts resourceCounts) {
	counts.processes = len(executorPIDs(n.id))
	fds, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.pid()))
	counts.descriptors = len(fds)
	tasks, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", n.pid()))
	counts.threads = len(tasks)
	for _, dir := range []string{filepath.Join(n.m.dir, "tmp-"+n.name), filepath.Join(n.dir, "scratch")} {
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
func (m *mesh) load(n *node, prefix string, count int) {
	m.t.Helper()
	var wg sync.WaitGroup
	jobs := make(chan int)
	for range 8 {
		wg.Go(func() {
			for i := range jobs {
				run, err := m.trySubmit(m.t.Context(), n, []string{"single", "parent"}[i%2], fmt.Sprintf("%s%d", prefix, i), "")
				if err == nil {
					_, err = m.result(n, run, 2*waitTimeout)
				}
				if err != nil {
					m.t.Error(err)
				}
			}
		})
	}
	for i := range count {
		jobs <- i
	}
	close(jobs)
	wg.Wait()
	m.settle(waitTimeout)
}

// countGoroutines stops the node with SIGQUIT and counts the goroutines in its stack dump.
func (n *node) countGoroutines() (count int) {
	n.m.t.Helper()
	n.signal(n.m.t, syscall.SIGQUIT)
	n.wait(n.m.t, waitTimeout)
	dump, err := os.ReadFile(n.log)
	if err != nil {
		n.m.t.Fatal(err)
	}
	return strings.Count("\n"+string(dump), "\ngoroutine ")
}

// TestNothingLeaks executes 300 runs on one node, which must hold the same resources afterwards as
// before. A second node with only a few runs provides the baseline goroutine count.
func TestNothingLeaks(t *testing.T) {
	slow(t)
	t.Parallel()
	var baselineCount, finalCount int
	for _, runs := range []int{0, 300} {
		m := newMesh(t)
		n := m.add("--repo", "flows")
		n.hardKill() // restart it with its own temporary directory
		n.env = []string{"TMPDIR=" + filepath.Join(m.dir, "tmp-"+n.name)}
		if err := os.Mkdir(filepath.Join(m.dir, "tmp-"+n.name), 0o700); err != nil {
			t.Fatal(err)
		}
		n.start()
		m.ready()
		m.load(n, "warm", 40)
		m.transport.CloseIdleConnections()
		var before resourceCounts
		await(t, waitTimeout, func() string { // until the warm processes have started
			previous := before
			before = n.countResources()
			if previous != before {
				return "the node's resource counts are still changing"
			}
			return ""
		})
		if runs == 0 {
			m.transport.CloseIdleConnections()
			baselineCount = n.countGoroutines()
			continue
		}
		m.load(n, "run", runs)
		m.transport.CloseIdleConnections()
		var current resourceCounts
		problem := poll(30*time.Second, func() string {
			if current = n.countResources(); current.processes > before.processes || current.descriptors > before.descriptors || current.files > before.files {
				return "the node holds more resources than before"
			}
			return ""
		})
		t.Logf("resources before %d runs: %+v, after: %+v", runs, before, current)
		if problem != "" {
			scratch, _ := filepath.Glob(filepath.Join(n.dir, "scratch", "*"))
			t.Errorf("resources leaked: before %d runs: %+v, after: %+v; %v %v", runs, before, current, scratch, executorPIDs(n.id))
		}
		m.verify(true)
		m.transport.CloseIdleConnections()
		finalCount = n.countGoroutines()
	}
	t.Logf("goroutines: %d after a few runs, %d after 300 more", baselineCount, finalCount)
	if finalCount > baselineCount+10 {
		t.Errorf("%d goroutines after a few runs, %d after 300 more", baselineCount, finalCount)
	}
}

// TestNothingSurvivesItsNode stops a node while a task and its child process are running. All of
// the node's processes must exit shortly afterwards.
func TestNothingSurvivesItsNode(t *testing.T) {
	slow(t)
	t.Parallel()
	m := newMesh(t)
	n := m.add("--repo", "flows")
	m.ready()
	for _, shutdown := range []struct {
		name string
		stop func(*node)
	}{{"SIGTERM", (*node).gracefulStop}, {"kill", (*node).hardKill}} {
		m.submit(n, "spawner", shutdown.name, "never")
		child := 0
		await(t, waitTimeout, func() string {
			for _, e := range m.effects() {
				if e.Event == "spawned" && e.Token == shutdown.name {
					child, _ = strconv.Atoi(e.Value)
					return ""
				}
			}
			return "the task has not spawned its child process"
		})
		shutdown.stop(n)
		start := time.Now()
		await(t, 2*time.Second, func() string {
			if pids := executorPIDs(n.id); len(pids) > 0 || alive(child) {
				return fmt.Sprintf("after %s of %s, processes %v are still running; child process running: %v", shutdown.name, n.name, pids, alive(child))
			}
			return ""
		})
		t.Logf("%s: all processes had exited after %s", shutdown.name, time.Since(start).Round(time.Millisecond))
		n.start()
		m.ready()
	}
}
