//go:build e2e

package overload

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
)

// mesh is three nodes, each on its own machine.
type mesh struct {
	*e2e.Mesh
	machines      []*machine
	work          string // for the files "starts" and "stop"
	probeInterval time.Duration
}

func startMesh(t *testing.T) *mesh {
	sandbox.RequireRoot(t)
	dir, err := os.MkdirTemp("/var/tmp", "coflux-overload-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	run(t, "chmod", "755", dir)
	m, nodes := &mesh{probeInterval: time.Second}, 3
	if emulated {
		m.probeInterval, nodes = 10*time.Second, 1
	}
	for i := range nodes {
		m.machines = append(m.machines, newMachine(t, dir, i+1))
	}
	m.Mesh = e2e.NewMesh(t)
	m.work = filepath.Join(m.Dir, "work")
	run(t, "install", "-d", "-m", "777", m.work)
	run(t, "install", "-m", "666", "/dev/null", m.work+"/starts")
	run(t, "install", "-m", "644", e2e.Source("cmd/internal/dev/e2e/overload/testdata/jobs.py"), m.Code)
	run(t, "chmod", "755", filepath.Dir(m.Dir), m.Dir, m.Code)
	m.Env = []string{"OVERLOAD_WORK=" + m.work, "COFLUX_MESH_SECRET=" + strings.Repeat("5e", 32)}
	for _, machine := range m.machines {
		m.Program = machine.program()
		m.Add("--repo", "jobs", "--data-dir", machine.disk+"/data", "--python", "/usr/bin/python3", "--concurrency", "6")
	}
	m.Ready()
	if delegated {
		m.checkDelegation()
	}
	return m
}

// checkDelegation checks that each node has left its cgroup to the tasks, and has protected its memory.
func (m *mesh) checkDelegation() {
	for _, machine := range m.machines {
		protected, _ := os.ReadFile(machine.groups[0] + "/coflux-node/memory.min")
		if bytes, _ := strconv.Atoi(strings.TrimSpace(string(protected))); bytes == 0 {
			m.T.Errorf("memory.min is %q", protected)
		}
		e2e.Await(m.T, e2e.WaitTimeout, func() string {
			if pids, _ := os.ReadFile(machine.groups[0] + "/coflux-tasks/cgroup.procs"); len(pids) == 0 {
				return "no process is in coflux-tasks"
			}
			return ""
		})
	}
}

func (m *mesh) submit(n *e2e.Node, target string, args ...any) (run string, err error) {
	ctx, cancel := context.WithTimeout(m.T.Context(), e2e.WaitTimeout)
	defer cancel()
	response, err := n.Client.Submit(ctx, client.SubmitRequest{WorkspaceID: m.Workspace, Module: "jobs", Target: target, Arguments: e2e.Arguments(args...)})
	return response.RunID, err
}

// start runs a task on a node, or on any node if that is "".
func (m *mesh) start(task, node string) (run string) {
	run, err := m.submit(m.Nodes[0], "start", task, node)
	m.Must(err)
	return run
}

func (m *mesh) startEverywhere(task string) (runs []string) {
	for _, n := range m.Nodes {
		runs = append(runs, m.start(task, n.Name))
	}
	return runs
}

// starts returns the disk of each attempt of a task.
func (m *mesh) starts(task string) (disks []string) {
	text, _ := os.ReadFile(m.work + "/starts")
	for line := range strings.Lines(string(text)) {
		if disk, ok := strings.CutPrefix(strings.TrimSpace(line), task+" "); ok {
			disks = append(disks, disk)
		}
	}
	return disks
}

// awaitStarts waits until a task has started on every node.
func (m *mesh) awaitStarts(task string) {
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		if disks := m.starts(task); len(disks) < len(m.Nodes) {
			return fmt.Sprintf("%s has started only on %v", task, disks)
		}
		return ""
	})
}

func (m *mesh) nodes() client.Nodes {
	m.Leader()
	doc, err := m.Nodes[0].Client.Nodes(m.T.Context())
	m.Must(err)
	return doc.Value
}

// outcome returns the result of a run, as JSON.
func (m *mesh) outcome(run string) (text string, ok bool) {
	result, err := m.Result(m.Nodes[0], run, e2e.WaitTimeout)
	if err != nil {
		return err.Error(), false
	}
	return string(result.Raw), result.OK()
}

// cutNetwork takes down the sandbox's loopback interface for a while.
func (m *mesh) cutNetwork(d time.Duration) {
	run(m.T, "ip", "link", "set", "lo", "down")
	time.Sleep(d)
	run(m.T, "ip", "link", "set", "lo", "up")
}

// probes is a trivial run at each interval, through each node in turn.
type probes struct {
	mu      sync.Mutex
	refused []error
	sentAt  map[string]time.Time // by run
}

func (m *mesh) startProbes() (stop func() *probes) {
	p, done := &probes{sentAt: map[string]time.Time{}}, make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := 0; ; i++ {
			wg.Go(func() {
				sentAt := time.Now()
				run, err := m.submit(m.Nodes[i%len(m.Nodes)], "probe")
				p.mu.Lock()
				defer p.mu.Unlock()
				if err != nil {
					p.refused = append(p.refused, err)
				} else {
					p.sentAt[run] = sentAt
				}
			})
			select {
			case <-time.After(m.probeInterval):
			case <-done:
				return
			}
		}
	})
	stop = sync.OnceValue(func() *probes {
		close(done)
		wg.Wait()
		return p
	})
	m.T.Cleanup(func() { stop() })
	return stop
}

// awaitProbes returns the longest wait of a probe, and the results of those that failed.
func (m *mesh) awaitProbes(p *probes) (longest time.Duration, failures []string) {
	for run, sentAt := range p.sentAt {
		result, err := m.Result(m.Nodes[0], run, e2e.WaitTimeout)
		m.Must(err)
		if !result.OK() {
			failures = append(failures, string(result.Raw))
			continue
		}
		seconds, err := strconv.ParseFloat(string(result.Value.Data), 64)
		m.Must(err)
		longest = max(longest, time.UnixMilli(int64(seconds*1000)).Sub(sentAt))
	}
	return longest, failures
}
