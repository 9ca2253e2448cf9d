//go:build e2e

package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// nodesByStep returns, by step number, the node to which each step's first attempt was assigned.
func nodesByStep(t *testing.T, document string) map[int]string {
	t.Helper()
	var doc struct {
		Steps map[string]struct {
			StepNumber int
			Executions map[string]struct{ Node *string }
		}
	}
	if err := json.Unmarshal([]byte(document), &doc); err != nil {
		t.Fatalf("%v: %s", err, document)
	}
	nodes := map[int]string{}
	for _, s := range doc.Steps {
		if node := s.Executions["1"].Node; node != nil {
			nodes[s.StepNumber] = *node
		}
	}
	return nodes
}

// TestTags checks that work is held back, with a reason, until a node with its tags joins, and that
// each step is assigned to the matching node.
func TestTags(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("options.py", e2e.CallOptionsModule)
	n := m.Add("--repo", "flows", "--repo", "options", "--provides", "disk:ssd,disk:hdd")
	m.Ready()
	o := n.CLI("submit", "options/mixed", `"m"`, "--requires", "gpu", "--no-wait", "-o", "json")
	var submitted struct{ RunID string }
	if err := json.Unmarshal([]byte(o.Stdout), &submitted); err != nil || o.Status != 0 {
		t.Fatal(o)
	}
	if o := n.CLI("submit", "flows/single", `"plain"`, `""`); o.Status != 0 {
		t.Fatalf("a run without requirements failed: %s", o)
	}
	if o := n.CLI("queue", "--no-watch"); o.Status != 0 || !strings.Contains(o.Stdout, "gpu:true") ||
		!strings.Contains(o.Stdout, "queued: no node that serves the workflow options/mixed provides gpu:true") {
		t.Fatalf("the queue does not show why the run is waiting: %s", o)
	}

	m.Add("--repo", "flows", "--repo", "options", "--accepts", "gpu")
	m.Add() // for three voters
	m.Ready()
	if o := n.CLI("runs", "inspect", "--wait", submitted.RunID); o.Status != 0 {
		t.Fatal(o)
	}
	o = n.CLI("runs", "inspect", submitted.RunID, "--no-wait", "-o", "json")
	if got := nodesByStep(t, o.Stdout); o.Status != 0 || len(got) != 3 || got[1] != "n2" || got[2] != "n2" || got[3] != "n1" {
		t.Errorf("the steps ran on %v: %s", got, o)
	}
	if !strings.Contains(e2e.Compact(o.Stdout), `"requires":{"gpu":["true"]}`) || !strings.Contains(e2e.Compact(o.Stdout), `"requires":{"disk":["ssd","nvme"],"gpu":[]}`) {
		t.Errorf("the tags are not shown: %s", o)
	}
	for k := range 4 {
		o := n.CLI("submit", "flows/single", `"p`+string(rune('0'+k))+`"`, `""`, "-o", "json")
		if got := nodesByStep(t, o.Stdout); o.Status != 0 || got[1] != "n1" {
			t.Errorf("n2 was assigned a run without requirements (%v): %s", got, o)
		}
	}
	if o := n.CLI("sessions", "list"); o.Status != 0 || !strings.Contains(o.Stdout, "disk:ssd, disk:hdd") {
		t.Errorf("the sessions do not show their tags: %s", o)
	}
	if o := n.CLI("submit", "flows/single", `"x"`, `""`, "--requires", "g p"); o.Status != 2 || !strings.Contains(o.Stderr, `"g p" is not a valid tag name`) {
		t.Errorf("invalid tag: %s", o)
	}
}

// sameNodeModule has a task that reads a file in its caller's directory.
const sameNodeModule = `
from pathlib import Path
from coflux import task, workflow

@task(same_node=True)
def read(path):
    return Path(path).read_text()

@workflow()
def write(text):
    Path("data.txt").write_text(text)
    return read.map([str(Path("data.txt").resolve())] * 8)
`

// TestSameNode checks that tasks can read files that their caller wrote to its own directory, while
// another node is idle.
func TestSameNode(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("colocated.py", sameNodeModule)
	n := m.Add("--repo", "colocated")
	m.Add("--repo", "colocated")
	m.Add() // for three voters
	m.Ready()
	used := map[string]bool{}
	for range 4 {
		o := n.CLI("submit", "colocated/write", `"hello"`, "-o", "json")
		nodes := nodesByStep(t, o.Stdout)
		if o.Status != 0 || len(nodes) < 2 {
			t.Fatalf("%v: %s", nodes, o)
		}
		used[nodes[1]] = true
		for step, node := range nodes {
			if node != nodes[1] {
				t.Errorf("step %d ran on %s, and its caller on %s", step, node, nodes[1])
			}
		}
	}
	t.Logf("the callers ran on %v", used)
}
