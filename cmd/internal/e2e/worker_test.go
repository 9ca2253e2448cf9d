package e2e

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// tunnel is a TCP proxy in front of a node, so that a worker knows only the proxy's port.
type tunnel struct {
	ln     net.Listener
	target string
	wg     sync.WaitGroup
	mu     sync.Mutex // guards conns
	// conns holds the open connections.
	conns map[net.Conn]bool
}

func newTunnel(t *testing.T, target string) *tunnel {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &tunnel{ln: ln, target: target, conns: map[net.Conn]bool{}}
	p.wg.Go(p.accept)
	t.Cleanup(func() {
		_ = ln.Close()
		p.mu.Lock()
		for c := range p.conns {
			_ = c.Close()
		}
		p.mu.Unlock()
		p.wg.Wait()
	})
	return p
}

func (p *tunnel) accept() {
	for {
		in, err := p.ln.Accept()
		if err != nil {
			return
		}
		out, err := net.Dial("tcp", p.target)
		if err != nil {
			_ = in.Close()
			continue
		}
		p.mu.Lock()
		p.conns[in], p.conns[out] = true, true
		p.mu.Unlock()
		for _, pair := range [][2]net.Conn{{in, out}, {out, in}} {
			p.wg.Go(func() {
				_, _ = io.Copy(pair[0], pair[1])
				_ = pair[0].Close()
				_ = pair[1].Close()
			})
		}
	}
}

// startWorker starts a worker that serves the flows module and is attached to a node.
func (m *mesh) startWorker(host string, args ...string) *proc {
	m.t.Helper()
	argv := append([]string{filepath.Join(bin, "coflux"), "--host", host, "worker", "--path", m.code, "--drain-timeout", "20s"}, args...)
	log := filepath.Join(m.dir, "worker.log")
	p := launch(m.t, log, m.dir, append(argv, "flows"), "TMPDIR="+m.t.TempDir())
	m.t.Cleanup(func() {
		p.kill(m.t)
		if m.t.Failed() {
			data, _ := os.ReadFile(log)
			m.t.Logf("worker log:\n%s", data)
		}
	})
	return p
}

// awaitAgents waits until the given number of agents are connected.
func (m *mesh) awaitAgents(n *node, agents int) {
	m.t.Helper()
	await(m.t, waitTimeout, func() string {
		if doc, err := n.client.Sessions(m.t.Context(), m.workspace); err == nil && len(doc.Value) == agents {
			return ""
		}
		return "the worker is not connected"
	})
}

// TestWorker attaches a worker, through a proxy, to one of three nodes that serve no modules. Its
// executions survive the death of the leader and of the node that it is attached to, and run once.
func TestWorker(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	for range 3 {
		m.add()
	}
	m.ready()
	leader := m.leader()
	attached, observer := m.others(leader)[0], m.others(leader)[1]
	w := m.startWorker(newTunnel(t, attached.host()).ln.Addr().String(), "--concurrency", "1")
	m.awaitAgents(observer, 1)
	run := m.submit(observer, "parent", "a", "gate")
	m.awaitStart("a.1")
	time.Sleep(7 * time.Second) // after five seconds the execution has a long lease, which outlasts even slow node restarts
	leader.hardKill()
	m.leader()
	attached.hardKill()
	attached.start()
	leader.start()
	for _, n := range m.nodes {
		await(t, waitTimeout, func() string {
			if err := n.client.Readyz(t.Context()); err != nil {
				return n.name + " is not ready: " + err.Error()
			}
			return ""
		})
	}
	m.openGate("gate")
	if got := m.value(observer, run); compact(got) != `["a","a.1"]` {
		t.Errorf("the run returned %s", got)
	}
	started, ended := m.counts()
	for _, token := range []string{"a", "a.1"} {
		if started[token] != 1 || ended[token] != 1 {
			t.Errorf("task %s started %d times and finished %d times", token, started[token], ended[token])
		}
	}
	m.checkWorkerLogs(observer)

	// A stopping worker finishes its executions and is assigned no new ones.
	run = m.submit(observer, "single", "b", "gate-b")
	m.awaitStart("b")
	w.signal(t, syscall.SIGTERM)
	await(t, waitTimeout, func() string {
		doc, err := observer.client.Sessions(t.Context(), m.workspace)
		if err != nil {
			return err.Error()
		}
		for _, s := range doc.Value {
			if s.WorkerState != nil && *s.WorkerState == "draining" {
				return ""
			}
		}
		return "the worker is not draining"
	})
	m.openGate("gate-b")
	if status := w.wait(t, waitTimeout); status != 0 {
		t.Errorf("the worker exited with status %d", status)
	}
	if got := m.value(observer, run); got != `"b"` {
		t.Errorf("the run returned %s", got)
	}
	m.awaitAgents(observer, 0)
}

// checkWorkerLogs checks that the output of a task on a worker can be read through another node.
func (m *mesh) checkWorkerLogs(n *node) {
	m.t.Helper()
	run := m.submit(n, "prints", "logged", "")
	await(m.t, waitTimeout, func() string {
		page, err := n.client.Logs(m.t.Context(), client.LogQuery{Run: run})
		if err != nil {
			return err.Error()
		}
		var lines []string
		for _, l := range page.Value.Logs {
			if l.Template != nil {
				lines = append(lines, *l.Template)
			}
		}
		if text := strings.Join(lines, "|"); text != "begin logged|end logged" {
			return "got log lines " + text
		}
		return ""
	})
}

// TestWorkerDies kills a worker. Its guard reports the death through the node, and the worker's
// execution is abandoned immediately.
func TestWorkerDies(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.add()
	m.ready()
	n := m.nodes[0]
	w := m.startWorker(n.host())
	m.awaitAgents(n, 1)
	run := m.submit(n, "single", "a", "never")
	task := m.awaitStart("a")
	w.kill(t)
	start := time.Now()
	m.awaitAbandoned(n, run, waitTimeout)
	if elapsed := time.Since(start); elapsed > abandonAfter-abandonSlack/2 {
		t.Errorf("detecting the loss took %s: the guard's report did not arrive", elapsed)
	}
	if alive(task.PID) {
		t.Error("the task outlived its worker")
	}
	m.awaitAgents(n, 0)
}
