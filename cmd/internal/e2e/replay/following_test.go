//go:build e2e

package replay

import (
	"context"
	_ "embed"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
)

//go:embed testdata/following/chats.py
var chatsModule string

// startChats starts a node. runClient calls a client function of chats.py, and returns the words
// that it has printed.
func startChats(t *testing.T) (m *e2e.Mesh, runClient func(args ...string) []string) {
	m, dir := e2e.NewMesh(t), t.TempDir()
	m.Write("chats.py", chatsModule)
	n := m.Add("--repo", "chats", "--concurrency", "3")
	m.Ready()
	return m, func(args ...string) []string {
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

func TestGeneratorsShareProcess(t *testing.T) {
	t.Parallel()
	_, runClient := startChats(t)
	runClient("sharing")
}
