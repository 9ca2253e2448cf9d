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
	current, commit := m.Program, e2e.Baseline(t)[e2e.FromF4ae0209]
	m.Program = e2e.BuildNode(t, e2e.Checkout(t, commit), commit)
	older := m.Add("--repo", "words")
	m.Ready()
	m.Program = current
	newer := m.Add("--repo", "flows")
	m.Add("--repo", "flows")
	m.Ready()
	for n, want := range map[*e2e.Node]string{newer: "['a', 'b', None, 'b', None]", older: "upgrade that node"} {
		python := exec.CommandContext(t.Context(), "python3", "-B", "-m", "words")
		python.Dir = m.Code
		python.Env = append(e2e.Environment(), "COFLUX_HOST="+n.Host(), "PYTHONPATH="+e2e.Source("pyexec/sdk"))
		if out, _ := python.CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("through %s:\n%s", n.Name, out)
		}
	}
}
