package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// oldRunsModule is a module with runs that get packed, and others that depend on them.
const oldRunsModule = `
import os

import coflux as cf


def trace(token):
    with open(os.path.join(os.path.dirname(__file__), "old.jsonl"), "a") as f:
        f.write(token + "\n")


@cf.task(cache=True)
def cached(x):
    trace(f"cached {x}")
    return {"x": x, "text": "k" * 600}


@cf.task()
def large(n):
    return "v" * n


@cf.workflow()
def make(x):
    print(f"made {x}")
    return [cached(x)["x"], len(large(9000))]


@cf.workflow()
def parent(x):
    return make(x)


@cf.workflow()
def wait(execution):
    return cf.Execution(execution, "old", "make").result()
`

// packedRuns returns the number of runs that the mesh has packed.
func (m *mesh) packedRuns(n *node) int {
	m.t.Helper()
	doc, err := n.client.History(m.t.Context())
	if err != nil {
		m.t.Fatal(err)
	}
	return doc.Value.Workspaces[m.workspace].Runs
}

// TestPackedRuns evicts runs from memory and then uses them in every way: through other nodes,
// after the node that packed them is killed, and after the whole mesh restarts.
func TestPackedRuns(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.write("old.py", oldRunsModule)
	for range 3 {
		m.add("--repo", "old", "--archive-after", "1s")
	}
	m.ready()
	n := m.nodes[0]
	ids := map[string]string{}
	for i, target := range []string{"make", "make", "parent", "make"} {
		o := n.cli("submit", "old/"+target, fmt.Sprint(i), "-o", "json")
		if o.status != 0 {
			t.Fatal(o)
		}
		for name := range decode[client.Run](t, o.stdout).Steps {
			ids[fmt.Sprint(i)] = strings.Split(name, ":")[0]
		}
	}
	const totalRuns = 5 // parent called a workflow
	awaitPacked := func(want int) {
		t.Helper()
		await(t, waitTimeout, func() string {
			if got := m.packedRuns(m.running()[0]); got != want {
				return fmt.Sprintf("%d runs are packed, want %d", got, want)
			}
			return ""
		})
	}
	awaitPacked(totalRuns)
	originalDocs := map[string]string{}
	for _, id := range ids {
		originalDocs[id] = m.runDocumentJSON(n, id)
	}

	m.leader().hardKill()
	n = m.others(m.leader())[0]
	for _, id := range ids {
		if got := m.runDocumentJSON(n, id); got != originalDocs[id] {
			t.Errorf("run %s changed:\n%s\n%s", id, originalDocs[id], got)
		}
	}
	n.expectCLI(`\[0, 9000\]`, "runs", "result", ids["0"])
	n.expectCLI(`(?s)`+ids["3"]+`.*completed.*`+ids["0"], "runs", "list")
	n.expectCLI(`"cancelled": false`, "runs", "cancel", ids["1"]+":1:1", "-o", "json")
	if o := n.cli("runs", "inspect", "Rnone", "--no-wait"); o.status == 0 {
		t.Errorf("a nonexistent run: %s", o)
	}
	for _, args := range [][]string{{"old/wait", `"` + ids["0"] + `:1:1"`}, {"old/make", "0"}} { // the first reloads the run; the second is a cache hit
		o := n.cli(append([]string{"submit", "-o", "json"}, args...)...)
		if o.status != 0 {
			t.Fatal(o)
		}
		for name, step := range decode[client.Run](t, o.stdout).Steps {
			if _, root := step.Latest(); strings.HasSuffix(name, ":1") && compact(string(root.Result.Value.Data)) != "[0,9000]" {
				t.Errorf("%s returned %s", args[0], root.Result.Value.Data)
			}
			if _, e := step.Latest(); e.Result.Execution != nil && e.Result.Execution.Target != "cached" {
				t.Errorf("a link to a packed execution refers to %+v", e.Result.Execution)
			}
		}
	}
	n.expectCLI(`:2:2`, "runs", "rerun", ids["2"]+":2", "--no-wait")
	if got := strings.Count(m.read("old.jsonl"), "cached 0\n"); got != 1 {
		t.Errorf("the cached value was computed %d times", got)
	}

	for _, n := range m.running() {
		n.hardKill()
	}
	for _, n := range m.nodes {
		n.start()
	}
	m.ready()
	awaitPacked(totalRuns + 2 + 1) // a workflow that is called again is a separate run
	for _, id := range []string{ids["0"], ids["1"], ids["3"]} {
		if got := m.runDocumentJSON(m.nodes[0], id); got != originalDocs[id] {
			t.Errorf("run %s changed:\n%s\n%s", id, originalDocs[id], got)
		}
	}
	n = m.nodes[1]
	n.expectCLI(`changed`, "history", "set", "--keep-runs", "2")
	n.expectCLI(`changed`, "history", "set", "-w", "nowhere", "--archive-after", "2s") // a mesh-wide setting
	for _, bad := range [][]string{{"--keep", "1h"}, {"--keep", "soon"}, {"-w", "nowhere", "--keep-runs", "5"}, {}, {"--mesh", "--workflow", "old/make", "--keep", "3d"}} {
		if o := n.cli(append([]string{"history", "set"}, bad...)...); o.status == 0 || o.stderr == "" {
			t.Errorf("history set %v: %s", bad, o)
		}
	}
	awaitPacked(2)
	if o := n.cli("runs", "inspect", ids["0"], "--no-wait"); o.status == 0 || !strings.Contains(o.stderr, "was removed") {
		t.Errorf("a run that was removed: %s", o)
	}
	n.expectCLI(`(?m)^default +2 +`, "history")
}

func decode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

// runDocumentJSON returns a run's document as a JSON string.
func (m *mesh) runDocumentJSON(n *node, run string) string {
	m.t.Helper()
	var text string
	await(m.t, waitTimeout, func() string {
		o := n.cli("runs", "inspect", run, "--no-wait", "-o", "json")
		if text = o.stdout; o.status != 0 {
			return o.stderr
		}
		return ""
	})
	return text
}

func (m *mesh) read(file string) string {
	m.t.Helper()
	data, err := os.ReadFile(filepath.Join(m.code, file))
	if err != nil {
		m.t.Fatal(err)
	}
	return string(data)
}
