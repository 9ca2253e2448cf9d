//go:build e2e

package faults

import (
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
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

// TestWorker attaches a worker, through a proxy, to one of three nodes that serve no modules. Its
// executions survive the death of the leader and of the node that it is attached to, and run once.
func TestWorker(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	for range 3 {
		m.Add()
	}
	m.Ready()
	leader := m.Leader()
	attached, observer := m.Others(leader)[0], m.Others(leader)[1]
	w := m.StartWorker(newTunnel(t, attached.Host()).ln.Addr().String(), "--concurrency", "1")
	m.AwaitAgents(observer, 1)
	run := m.Submit(observer, "parent", "a", "gate")
	m.AwaitStart("a.1")
	time.Sleep(7 * time.Second) // after five seconds the execution has a long lease, which outlasts even slow node restarts
	leader.HardKill()
	m.Leader()
	attached.HardKill()
	attached.Start()
	leader.Start()
	for _, n := range m.Nodes {
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if err := n.Client.Readyz(t.Context()); err != nil {
				return n.Name + " is not ready: " + err.Error()
			}
			return ""
		})
	}
	m.OpenGate("gate")
	if got := m.Value(observer, run); e2e.Compact(got) != `["a","a.1"]` {
		t.Errorf("the run returned %s", got)
	}
	started, ended := m.Counts()
	for _, token := range []string{"a", "a.1"} {
		if started[token] != 1 || ended[token] != 1 {
			t.Errorf("task %s started %d times and finished %d times", token, started[token], ended[token])
		}
	}
	checkWorkerLogs(m, observer)

	// A stopping worker finishes its executions and is assigned no new ones.
	run = m.Submit(observer, "single", "b", "gate-b")
	m.AwaitStart("b")
	w.Signal(t, syscall.SIGTERM)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		doc, err := observer.Client.Sessions(t.Context(), m.Workspace)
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
	m.OpenGate("gate-b")
	if status := w.Wait(t, e2e.WaitTimeout); status != 0 {
		t.Errorf("the worker exited with status %d", status)
	}
	if got := m.Value(observer, run); got != `"b"` {
		t.Errorf("the run returned %s", got)
	}
	m.AwaitAgents(observer, 0)
}

// checkWorkerLogs checks that the output of a task on a worker can be read through another node.
func checkWorkerLogs(m *e2e.Mesh, n *e2e.Node) {
	m.T.Helper()
	run := m.Submit(n, "prints", "logged", "")
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		page, err := n.Client.Logs(m.T.Context(), client.LogQuery{Run: run})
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
	m := e2e.NewMesh(t)
	m.Add()
	m.Ready()
	n := m.Nodes[0]
	w := m.StartWorker(n.Host())
	m.AwaitAgents(n, 1)
	run := m.Submit(n, "single", "a", "never")
	task := m.AwaitStart("a")
	w.Kill(t)
	start := time.Now()
	awaitAbandoned(m, n, run, e2e.WaitTimeout)
	if elapsed := time.Since(start); elapsed > abandonAfter-abandonSlack/2 {
		t.Errorf("detecting the loss took %s: the guard's report did not arrive", elapsed)
	}
	if e2e.Alive(task.PID) {
		t.Error("the task outlived its worker")
	}
	m.AwaitAgents(n, 0)
}
