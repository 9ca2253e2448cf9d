//go:build e2e

package replay

import (
	"context"
	_ "embed"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

//go:embed testdata/following/chats.py
var chatsModule string

// startChats starts a node. runClient calls a client function of chats.py, and returns the words
// that it has printed.
func startChats(t *testing.T) (m *e2e.Mesh, runClient func(args ...string) []string) {
	m = e2e.NewMesh(t)
	m.Write("chats.py", chatsModule)
	n := m.Add("--repo", "chats", "--concurrency", "3")
	m.Ready()
	return m, chatClient(n)
}

func chatClient(n *e2e.Node) func(args ...string) []string {
	m, t := n.Mesh, n.Mesh.T
	dir := t.TempDir()
	return func(args ...string) []string {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		var stderr strings.Builder
		python := exec.CommandContext(ctx, "python3", append([]string{"-B", "-m", "chats"}, args...)...)
		python.Env = append(e2e.Environment(), "COFLUX_HOST="+n.Host(), "PYTHONPATH="+e2e.Source("pyexec/sdk")+":"+m.Code)
		python.Dir, python.Stderr = dir, &stderr
		out, err := python.Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s", args[0], err, stderr.String())
		}
		return strings.Fields(string(out))
	}
}

// A client follows a task's stream across the crash. A workflow that yields itself fails instead.
func TestStreamsAfterNodeCrash(t *testing.T) {
	t.Parallel()
	m, runClient := startChats(t)
	n := m.Nodes[0]
	n.AwaitLog("(chats/fragile) is durable but uses yield")
	started := runClient("before_crash")
	run, offset, lost := started[0], started[1], started[2]
	n.HardKill()
	n.Start()
	m.Ready()
	runClient("after_crash", run, offset, lost)
	n.ExpectCLI(lost, "runs", "list", "--status", "failed")
	n.ExpectCLI(lost, "runs", "rerun", "--no-wait", lost)
	runClient("after_rerun", lost)
}

func TestDurableGeneratorRaises(t *testing.T) {
	t.Parallel()
	m, runClient := startChats(t)
	n, run := m.Nodes[0], runClient("raising")[0]
	n.ExpectCLI(run+` .* failed .*KeyError`, "runs", "list", "--status", "failed")
	for _, args := range [][]string{{"submit", "--result", "chats/raises"}, {"runs", "result", run}} {
		if out := n.CLI(args...); out.Status != 1 || out.Stdout != "1\n" || !strings.Contains(out.Stderr, "KeyError") {
			t.Errorf("%v: %s", args, out)
		}
	}
}

func TestFollowOnWorkerAndInArchive(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("chats.py", chatsModule)
	n := m.Add("--repo", "flows")
	m.Ready()
	m.LaunchWorker(n.Host(), "worker.log", "--path", m.Code, "chats")
	n.AwaitMention("echo", "manifests", "inspect")
	runClient := chatClient(n)
	followed, raised := runClient("follow_from_each_offset")[0], runClient("raising")[0]

	n.ExpectCLI(``, "history", "set", "--archive-after", "1s")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if m.PackedRuns(n) < 4 {
			return "the runs are not archived"
		}
		return ""
	})
	runClient("follow_from_each_offset", followed)
	runClient("raising", raised)
}

func TestGeneratorsShareProcess(t *testing.T) {
	t.Parallel()
	_, runClient := startChats(t)
	runClient("sharing")
}
