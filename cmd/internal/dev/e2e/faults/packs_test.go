//go:build e2e

package faults

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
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

// TestPackedRuns evicts runs from memory and then uses them in every way: through other nodes,
// after the node that packed them is killed, and after the whole mesh restarts.
func TestPackedRuns(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("old.py", oldRunsModule)
	for range 3 {
		m.Add("--repo", "old", "--archive-after", "1s")
	}
	m.Ready()
	n := m.Nodes[0]
	ids := map[string]string{}
	for i, target := range []string{"make", "make", "parent", "make"} {
		o := n.CLI("submit", "old/"+target, fmt.Sprint(i), "-o", "json")
		if o.Status != 0 {
			t.Fatal(o)
		}
		for name := range e2e.Decode[client.Run](t, o.Stdout).Steps {
			ids[fmt.Sprint(i)] = strings.Split(name, ":")[0]
		}
	}
	const totalRuns = 5 // parent called a workflow
	awaitPacked := func(want int) {
		t.Helper()
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if got := m.PackedRuns(m.Running()[0]); got != want {
				return fmt.Sprintf("%d runs are packed, want %d", got, want)
			}
			return ""
		})
	}
	awaitPacked(totalRuns)
	originalDocs := map[string]string{}
	for _, id := range ids {
		originalDocs[id] = m.RunDocumentJSON(n, id)
	}

	m.Leader().HardKill()
	n = m.Others(m.Leader())[0]
	for _, id := range ids {
		if got := m.RunDocumentJSON(n, id); got != originalDocs[id] {
			t.Errorf("run %s changed:\n%s\n%s", id, originalDocs[id], got)
		}
	}
	n.ExpectCLI(`\[0, 9000\]`, "runs", "result", ids["0"])
	n.ExpectCLI(`(?s)`+ids["3"]+`.*completed.*`+ids["0"], "runs", "list")
	n.ExpectCLI(`"cancelled": false`, "runs", "cancel", ids["1"]+":1:1", "-o", "json")
	if o := n.CLI("runs", "inspect", "Rnone", "--no-wait"); o.Status == 0 {
		t.Errorf("a nonexistent run: %s", o)
	}
	for _, args := range [][]string{{"old/wait", `"` + ids["0"] + `:1:1"`}, {"old/make", "0"}} { // the first reloads the run; the second is a cache hit
		o := n.CLI(append([]string{"submit", "-o", "json"}, args...)...)
		if o.Status != 0 {
			t.Fatal(o)
		}
		for name, step := range e2e.Decode[client.Run](t, o.Stdout).Steps {
			if _, root := step.Latest(); strings.HasSuffix(name, ":1") && e2e.Compact(string(root.Result.Value.Data)) != "[0,9000]" {
				t.Errorf("%s returned %s", args[0], root.Result.Value.Data)
			}
			if _, e := step.Latest(); e.Result.Execution != nil && e.Result.Execution.Target != "cached" {
				t.Errorf("a link to a packed execution refers to %+v", e.Result.Execution)
			}
		}
	}
	n.ExpectCLI(`:2:2`, "runs", "rerun", ids["2"]+":2", "--no-wait")
	if got := strings.Count(m.Read("old.jsonl"), "cached 0\n"); got != 1 {
		t.Errorf("the cached value was computed %d times", got)
	}

	for _, n := range m.Running() {
		n.HardKill()
	}
	for _, n := range m.Nodes {
		n.Start()
	}
	m.Ready()
	awaitPacked(totalRuns + 2 + 1) // a workflow that is called again is a separate run
	for _, id := range []string{ids["0"], ids["1"], ids["3"]} {
		if got := m.RunDocumentJSON(m.Nodes[0], id); got != originalDocs[id] {
			t.Errorf("run %s changed:\n%s\n%s", id, originalDocs[id], got)
		}
	}
	n = m.Nodes[1]
	n.ExpectCLI(`changed`, "history", "set", "--keep-runs", "2", "--yes")
	n.ExpectCLI(`changed`, "history", "set", "-w", "nowhere", "--archive-after", "2s") // a mesh-wide setting
	for flag, value := range map[string]string{"--keep": "1h", "--archive-after": "0s"} {
		o := n.CLI("history", "set", "--yes", flag, value)
		if o.Status == 0 || !strings.Contains(o.Stderr, "("+flag+") must be from") {
			t.Errorf("history set %s %s: %s", flag, value, o)
		}
	}
	for _, bad := range [][]string{{"--keep", "soon"}, {"-w", "nowhere", "--keep-runs", "5"}, {}, {"--mesh", "--workflow", "old/make", "--keep", "3d"}} {
		if o := n.CLI(append([]string{"history", "set"}, bad...)...); o.Status == 0 || o.Stderr == "" {
			t.Errorf("history set %v: %s", bad, o)
		}
	}
	awaitPacked(2)
	if o := n.CLI("runs", "inspect", ids["0"], "--no-wait"); o.Status == 0 || !strings.Contains(o.Stderr, "was removed") {
		t.Errorf("a run that was removed: %s", o)
	}
	if o := n.CLI("runs", "rerun", ids["0"]); o.Status == 0 || !strings.Contains(o.Stderr, "was removed") {
		t.Errorf("a rerun of a run that was removed: %s", o)
	}
	n.ExpectCLI(`(?m)^default +2 +`, "history")
}
