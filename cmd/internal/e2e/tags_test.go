package e2e

import (
	"encoding/json"
	"strings"
	"testing"
)

// callOptionsModule makes calls with per-call options.
const callOptionsModule = `
import flows
from coflux import workflow

@workflow()
def mixed(token):
    tagged = flows.leaf.with_requires({"gpu": [], "disk": ["ssd", "nvme"]})
    inherited, overridden = flows.leaf.submit(token + ".1", ""), tagged.submit(token + ".2", "")
    return [inherited.result(), overridden.result()]

@workflow()
def shared(token):
    leaf, first = flows.leaf, token + ".1"
    calls = [leaf.submit(first, ""), leaf.submit(first, ""), leaf.with_memo(["token"]).submit(first, ""),
             leaf.with_memo(False).submit(first, ""), leaf.submit(token + ".2", "")]
    return [handle.result() for handle in calls]
`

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
	slow(t)
	m := newMesh(t)
	m.write("options.py", callOptionsModule)
	n := m.add("--repo", "flows", "--repo", "options", "--provides", "disk:ssd,disk:hdd")
	m.ready()
	o := n.cli("submit", "options/mixed", `"m"`, "--requires", "gpu", "--no-wait", "-o", "json")
	var submitted struct{ RunID string }
	if err := json.Unmarshal([]byte(o.stdout), &submitted); err != nil || o.status != 0 {
		t.Fatal(o)
	}
	if o := n.cli("submit", "flows/single", `"plain"`, `""`); o.status != 0 {
		t.Fatalf("a run without requirements failed: %s", o)
	}
	if o := n.cli("queue", "--no-watch"); o.status != 0 || !strings.Contains(o.stdout, "gpu:true") ||
		!strings.Contains(o.stdout, "queued: no node that serves the workflow options/mixed provides gpu:true") {
		t.Fatalf("the queue does not show why the run is waiting: %s", o)
	}

	m.add("--repo", "flows", "--repo", "options", "--accepts", "gpu")
	m.add() // for three voters
	m.ready()
	if o := n.cli("runs", "inspect", "--wait", submitted.RunID); o.status != 0 {
		t.Fatal(o)
	}
	o = n.cli("runs", "inspect", submitted.RunID, "--no-wait", "-o", "json")
	if got := nodesByStep(t, o.stdout); o.status != 0 || len(got) != 3 || got[1] != "n2" || got[2] != "n2" || got[3] != "n1" {
		t.Errorf("the steps ran on %v: %s", got, o)
	}
	if !strings.Contains(compact(o.stdout), `"requires":{"gpu":["true"]}`) || !strings.Contains(compact(o.stdout), `"requires":{"disk":["ssd","nvme"],"gpu":[]}`) {
		t.Errorf("the tags are not shown: %s", o)
	}
	for k := range 4 {
		o := n.cli("submit", "flows/single", `"p`+string(rune('0'+k))+`"`, `""`, "-o", "json")
		if got := nodesByStep(t, o.stdout); o.status != 0 || got[1] != "n1" {
			t.Errorf("n2 was assigned a run without requirements (%v): %s", got, o)
		}
	}
	if o := n.cli("sessions", "list"); o.status != 0 || !strings.Contains(o.stdout, "disk:ssd, disk:hdd") {
		t.Errorf("the sessions do not show their tags: %s", o)
	}
	if o := n.cli("submit", "flows/single", `"x"`, `""`, "--requires", "g p"); o.status != 2 || !strings.Contains(o.stderr, `"g p" is not a valid tag name`) {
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
	m := newMesh(t)
	m.write("colocated.py", sameNodeModule)
	n := m.add("--repo", "colocated")
	m.add("--repo", "colocated")
	m.add() // for three voters
	m.ready()
	used := map[string]bool{}
	for range 4 {
		o := n.cli("submit", "colocated/write", `"hello"`, "-o", "json")
		nodes := nodesByStep(t, o.stdout)
		if o.status != 0 || len(nodes) < 2 {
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
