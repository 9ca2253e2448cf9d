//go:build e2e

package faults

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// writePool writes a pool file for the driver process, and returns its path.
func (m deployedMesh) writePool(name, settings string) string {
	text := "driver = \"process\"\nprovides = [\"pool\"]\ntime-limit = \"20m\"\nmax-workers = 2\nidle-timeout = \"2s\"\npoll-interval = \"1s\"\nlog-dir = \"logs\"\n" + settings
	return filepath.Join(m.WriteProject("pool-"+name, map[string]string{name + ".toml": text}), name+".toml")
}

func (m deployedMesh) startLauncher(file, logName string) *e2e.Proc {
	var hosts []string
	for _, n := range m.Nodes {
		hosts = append(hosts, n.Host())
	}
	log := filepath.Join(m.Dir, logName)
	p := e2e.Launch(m.T, log, m.Dir, []string{filepath.Join(e2e.Bin, "coflux"), "--host", strings.Join(hosts, ","), "pools", "run", file}, "TMPDIR="+m.Dir)
	m.T.Cleanup(func() {
		p.Kill(m.T)
		pidFiles, _ := filepath.Glob(filepath.Join(filepath.Dir(file), "logs", "*.pid"))
		for _, name := range pidFiles { // there are none unless the test has failed
			var pid int
			data, _ := os.ReadFile(name)
			if _, err := fmt.Sscan(string(data), &pid); err == nil && m.T.Failed() {
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
		}
		if m.T.Failed() {
			data, _ := os.ReadFile(log)
			m.T.Logf("%s:\n%s", logName, data)
		}
	})
	return p
}

// awaitZero waits until all launches have ended, and returns them.
func awaitZero(t *testing.T, n *e2e.Node) (launches []client.Launch) {
	t.Helper()
	e2e.Await(t, 2*e2e.WaitTimeout, func() string {
		launches = e2e.Document[[]client.Launch](n, "pools", "launches")
		for _, l := range launches {
			if l.EndedAt == 0 {
				return "launch " + l.Name + " is " + l.Status
			}
		}
		return ""
	})
	return launches
}

func TestPoolScalesFromZero(t *testing.T) {
	t.Parallel()
	m := startDeployedMesh(t, 1)
	n, file := m.first, m.writePool("local", "concurrency = 2\n")
	n.ExpectCLI(`(?s)ok +worker +connected, with python = "3.*ok +code +the worker has imported shop\n.*ok +stop`, "pools", "check", file)
	launcher := m.startLauncher(file, "launcher.log")
	n.ExpectResult(e2e.SubmitNoWait(n, "shop/features"), `["hi",15,3000000,"total",10]`)
	if launches := awaitZero(t, n); len(launches) != 1 || launches[0].Status != "finished" || launches[0].Calls != 3 {
		t.Errorf("launches: %+v", launches)
	}
	n.ExpectCLI(`local +1 +0 +0\.\d\d`, "costs")
	res, err := http.Get("http://" + n.Host() + "/metrics")
	m.Must(err)
	defer res.Body.Close()
	if metrics, _ := io.ReadAll(res.Body); !strings.Contains(string(metrics), `coflux_pool_launches_total{pool="local",project="default",workspace="default"} 1`) {
		t.Error("the metrics lack the launch")
	}

	n.AwaitMention("allows timeouts of at most 18m", "why", e2e.SubmitNoWait(n, "shop/slow"))
	launcher.Signal(t, syscall.SIGTERM)
	expectExit(t, launcher, 0)
	n.AwaitMention("it has no launcher", "why", e2e.SubmitNoWait(n, "shop/features"))
	n.ExpectCLI(`Removed`, "pools", "remove", "local")
}

func TestPoolSurvivesLeaderAndLauncher(t *testing.T) {
	t.Parallel()
	m := startDeployedMesh(t, 3)
	file := m.writePool("local", "")
	first := m.startLauncher(file, "first.log")
	m.first.AwaitMention("active", "pools")
	m.startLauncher(file, "standby.log")
	leader := m.Leader()
	n := m.Others(leader)[0]
	var runs []string
	for _, name := range []string{"a", "b", "c"} {
		runs = append(runs, e2e.SubmitNoWait(n, "shop/two_steps", name))
	}
	m.OpenGate("a1")
	m.awaitStarts("a1", 1)
	first.Signal(t, syscall.SIGKILL)
	leader.HardKill()
	for _, gate := range []string{"a2", "b1", "b2", "c1", "c2"} {
		m.OpenGate(gate)
	}
	for i, name := range []string{"a", "b", "c"} {
		n.ExpectResult(runs[i], fmt.Sprintf(`["%s1","%[1]s2"]`, name))
	}
	awaitZero(t, n)
	e2e.Await(t, e2e.WaitTimeout, func() string {
		left, _ := filepath.Glob(filepath.Join(filepath.Dir(file), "logs", "*.pid"))
		return strings.Join(left, ", ")
	})
}

func TestFailingPoolIsExplained(t *testing.T) {
	t.Parallel()
	m := startDeployedMesh(t, 1)
	n, file := m.first, m.writePool("big", "resources = {gpu = 1000}\n")
	const cause = "the pool declares gpu=1000, but this job has gpu="
	n.ExpectOutput(1, cause, "pools", "check", file)
	m.startLauncher(file, "launcher.log")
	run := e2e.SubmitNoWait(n, "shop/features")
	n.AwaitMention("the next launch is at", "why", run)
	n.ExpectCLI(cause, "why", run)
	n.ExpectOutput(1, cause, "doctor")
	n.ExpectCLI(cause, "pools", "logs", "big-3")
	n.ExpectCLI(`big +process +failing`, "pools")
}
