//go:build e2e

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// deployedMesh is a mesh to which testdata/workers.py has been deployed.
type deployedMesh struct {
	*e2e.Mesh
	first *e2e.Node
}

func startDeployedMesh(t *testing.T, nodes int) deployedMesh {
	t.Helper()
	m := deployedMesh{Mesh: e2e.NewMesh(t)}
	for range nodes {
		m.Add()
	}
	m.Ready()
	m.first = m.Nodes[0]
	env := filepath.Join(m.WriteProject("settings", map[string]string{".env": "GREETING=hi\nPASSWORD=a-long-password\nGATES=" + m.Code + "\n"}), ".env")
	m.first.ExpectCLI(``, "env", "import", env)
	m.deploy(1)
	return m
}

func (m deployedMesh) deploy(version int) {
	m.T.Helper()
	source, err := os.ReadFile(e2e.Testdata("workers.py"))
	m.Must(err)
	m.first.ExpectCLI(``, "deploy", m.WriteProject("shop", map[string]string{
		"shop.py":        strings.Replace(string(source), "VERSION = 1", fmt.Sprint("VERSION = ", version), 1),
		"pyproject.toml": "[tool.coflux]\nmodules = [\"shop\"]\nsecrets = [\"PASSWORD\"]\npackages = false\n",
	}))
}

func (m deployedMesh) startWorker(name, hosts string, args ...string) *e2e.Proc {
	return m.LaunchWorker(hosts, name+".log", append([]string{"--deployed", "--provides", "pool", "--name", name}, args...)...)
}

// awaitStarts waits until a gate has been reached exactly n times, and returns the last process.
func (m deployedMesh) awaitStarts(gate string, n int) (pid int) {
	m.T.Helper()
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		data, _ := os.ReadFile(filepath.Join(m.Code, "started-"+gate))
		pids := strings.Fields(string(data))
		if len(pids) != n {
			return fmt.Sprintf("gate %s was reached %d times, want %d", gate, len(pids), n)
		}
		pid, _ = strconv.Atoi(pids[n-1])
		return ""
	})
	return pid
}

// startRun submits a workflow, and waits for its first call. A deploy then leaves the run on its version.
func (m deployedMesh) startRun(args ...string) (run string) {
	m.T.Helper()
	run = e2e.SubmitNoWait(m.first, args...)
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		if len(m.Document(m.first, run).Steps) < 2 {
			return "run " + run + " has made no call"
		}
		return ""
	})
	return run
}

func expectExit(t *testing.T, p *e2e.Proc, want int) {
	t.Helper()
	if status := p.Wait(t, 2*e2e.WaitTimeout); status != want {
		t.Errorf("the worker exited with status %d, want %d", status, want)
	}
}

func TestWorkerRunsDeployedCode(t *testing.T) {
	t.Parallel()
	m := startDeployedMesh(t, 1)
	n := m.first
	// The first version is needed only by a run from before the worker starts.
	old := m.startRun("shop/versions_from_node", "a")
	m.deploy(2)
	w := m.startWorker("w1", n.Host(), "--log-json")
	m.awaitStarts("a", 1)
	m.deploy(3)
	m.OpenGate("a")
	n.ExpectResult(old, `[1,1]`)
	n.ExpectResult(e2e.SubmitNoWait(n, "shop/versions", "a"), `[3,3]`)

	run := e2e.SubmitNoWait(n, "shop/features")
	n.ExpectResult(run, `["hi",15,3000000,"total",10]`)
	n.AwaitMention("hello from a worker", "logs", run)
	n.ExpectCLI(``, "env", "set", "GREETING", "hello")
	n.ExpectResult(e2e.SubmitNoWait(n, "shop/features"), `["hello",15,3000000,"total",10]`)

	cancelled := e2e.SubmitNoWait(n, "shop/versions", "b")
	pid := m.awaitStarts("b", 1)
	n.ExpectCLI(``, "runs", "cancel", cancelled)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if e2e.Alive(pid) {
			return "the cancelled task is still running"
		}
		return ""
	})

	w.Signal(t, syscall.SIGTERM)
	expectExit(t, w, 0)
	m.AwaitAgents(n, 1)
	if out := n.ExpectCLI(`\bw1\b`, "runs", "inspect", run); strings.Contains(out, "worker-") {
		t.Errorf("the worker is shown by its ID:\n%s", out)
	}
	log, _ := os.ReadFile(filepath.Join(m.Dir, "w1.log"))
	for line := range strings.Lines(string(log)) {
		e2e.Decode[map[string]any](t, line)
	}
}

// The worker's node is killed, or stops responding without closing its connections.
func TestWorkerFailsOver(t *testing.T) {
	t.Parallel()
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			m := startDeployedMesh(t, 3)
			leader := m.Leader()
			attached, other := m.Others(leader)[0], m.Others(leader)[1]
			m.startWorker("w1", attached.Host()+",127.0.0.1:1,"+other.Host())
			run := e2e.SubmitNoWait(leader, "shop/versions", "a")
			m.awaitStarts("a", 1)
			attached.Signal(t, signal)
			defer attached.HardKill()
			m.OpenGate("a") // the upload of its result begins on the lost node
			leader.ExpectResult(run, `[1,1]`)
			m.awaitStarts("a", 2)
			m.first = leader
			m.deploy(2)
			leader.ExpectResult(e2e.SubmitNoWait(leader, "shop/versions", "a"), `[2,2]`)
		})
	}
}

// Slurm sends SIGTERM to every process of a job, in any order.
func TestWorkerIsTerminatedWithItsTask(t *testing.T) {
	t.Parallel()
	m := startDeployedMesh(t, 1)
	n := m.first
	w := m.startWorker("w1", n.Host())
	run := e2e.SubmitNoWait(n, "shop/two_steps", "a")
	m.OpenGate("a1")
	m.Must(syscall.Kill(m.awaitStarts("a2", 1), syscall.SIGTERM))
	w.Signal(t, syscall.SIGTERM)
	expectExit(t, w, 0)
	m.OpenGate("a2")
	w = m.startWorker("w2", n.Host(), "--idle-timeout", "3s")
	n.ExpectResult(run, `["a1","a2"]`)
	n.ExpectCLI(`worker w1 was stopped`, "runs", "inspect", run, "-o", "json")
	m.awaitStarts("a1", 1)
	m.awaitStarts("a2", 2)
	expectExit(t, w, 0)
}

func TestWorkerTimeLimit(t *testing.T) {
	t.Parallel()
	m := startDeployedMesh(t, 1)
	n := m.first
	run := e2e.SubmitNoWait(n, "shop/two_steps", "a")
	w := m.startWorker("w1", n.Host(), "--time-limit", "60s")
	m.awaitStarts("a1", 1)
	long := e2e.SubmitNoWait(n, "shop/slow")
	n.AwaitMention("worker w1 has less time left than the timeout", "why", long)
	expectExit(t, w, 0)
	m.OpenGate("a1")
	m.OpenGate("a2")
	m.startWorker("w2", n.Host())
	n.ExpectResult(run, `["a1","a2"]`)
	n.ExpectCLI(`worker w1 reached its time limit`, "runs", "inspect", run, "-o", "json")
}

func TestWorkerConnectTimeout(t *testing.T) {
	t.Parallel()
	m := startDeployedMesh(t, 1)
	n := m.first
	n.GracefulStop()
	expectExit(t, m.startWorker("impatient", n.Host()), 3)
	expectExit(t, m.startWorker("brief", n.Host(), "--connect-timeout", "2s"), 3)
	w := m.startWorker("w1", n.Host(), "--connect-timeout", "20s")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if log, _ := os.ReadFile(filepath.Join(m.Dir, "w1.log")); !strings.Contains(string(log), "cannot reach the mesh yet") {
			return "the worker has not tried to connect"
		}
		return ""
	})
	n.Start()
	m.Ready()
	n.ExpectResult(e2e.SubmitNoWait(n, "shop/features"), `["hi",15,3000000,"total",10]`)
	n.HardKill()
	expectExit(t, w, 3)
}
