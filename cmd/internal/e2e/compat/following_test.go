//go:build e2e

package compat

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
)

const wordsModule = `
import coflux

@coflux.task()
def words():
    yield from "ab"

@coflux.workflow(durable=True)
def chat():
    return "".join(words())

if __name__ == "__main__":
    run = coflux.Client().submit("words/chat")
    events = list(run.follow("words"))
    print([event.value for event in events + list(run.follow("words", events[0].offset))])
`

// TestFollowWithOlderNode follows a stream that a node of 0.4.0 writes while it leads the mesh.
func TestFollowWithOlderNode(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("words.py", wordsModule)
	older, newer := startWithOlderLeader(t, m, e2e.Baseline(t)[e2e.FromF4ae0209], "words")
	for n, want := range map[*e2e.Node]string{newer: "['a', 'b', None, 'b', None]", older: "upgrade that node"} {
		python := exec.CommandContext(t.Context(), "python3", "-B", "-m", "words")
		python.Dir = m.Code
		python.Env = append(e2e.Environment(), "COFLUX_HOST="+n.Host(), "PYTHONPATH="+e2e.Source("pyexec/sdk"))
		if out, _ := python.CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("through %s:\n%s", n.Name, out)
		}
	}
}

// startWithOlderLeader starts a node of a commit that serves a module, and two current nodes that join it.
func startWithOlderLeader(t *testing.T, m *e2e.Mesh, commit, module string) (older, newer *e2e.Node) {
	current := m.Program
	m.Program = e2e.BuildNode(t, e2e.Checkout(t, commit), commit)
	older = m.Add("--repo", module)
	m.Ready()
	m.Program = current
	newer = m.Add("--repo", "flows")
	m.Add("--repo", "flows")
	m.Ready()
	return older, newer
}
