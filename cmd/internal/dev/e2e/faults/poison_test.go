//go:build e2e

package faults

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// killerModule is a module whose import kills the nodes listed in victims.txt, in the same
// directory. The process that imports it is a child of the node's guard.
const killerModule = `
import os, pathlib, signal
from coflux import workflow

def parent(pid):
    return int(pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])

node = parent(os.getppid())
name = pathlib.Path(f"/proc/{node}/cmdline").read_text().split("\0--name\0")[1].split("\0")[0]
if name in (pathlib.Path(__file__).parent / "victims.txt").read_text().split():
    os.kill(node, signal.SIGKILL)

@workflow()
def alive():
    return "VERSION"
`

// TestDeploymentThatKillsNodes deploys code that kills a node on import: first the node that
// test-imports it, then the next node that adopts it.
func TestDeploymentThatKillsNodes(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	first, second, third := m.Nodes[0], m.Nodes[1], m.Nodes[2]
	dir := filepath.Join(t.TempDir(), "shop")
	deploy := func(version, victims string) (string, error) {
		t.Helper()
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{"shop.py": strings.ReplaceAll(killerModule, "VERSION", version), "victims.txt": victims} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return m.Coflux(first, "deploy", dir)
	}
	expectVersion := func(version string) {
		t.Helper()
		if out, err := m.Coflux(third, "submit", "--result", "shop/alive"); err != nil || !strings.Contains(out, version) {
			t.Errorf("want %s, got %s%v", version, out, err)
		}
	}
	if _, err := deploy("one", ""); err != nil {
		t.Fatal(err)
	}
	_, err := deploy("two", "n1 n2 n3")
	if err == nil || !strings.Contains(err.Error(), "No other node was asked") {
		t.Errorf("deploy returned: %v", err)
	}
	<-first.Done
	if !second.Running() || !third.Running() {
		t.Fatal("another node has also exited")
	}
	expectVersion("one")
	// The node reports the crash in its manifest. An extra module shows when gossip has replaced
	// the manifest of its previous process.
	m.Write("restarted.py", "from coflux import workflow\n\n@workflow()\ndef noop(): ...\n")
	first.Args = append(first.Args, "--repo", "restarted")
	first.Start()
	m.Ready()
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if out, err := m.Coflux(second, "nodes", "-o", "json"); err != nil || !strings.Contains(out, `"restarted"`) {
			return "n2 has not received the new manifest of n1: " + out
		}
		return ""
	})
	if _, err = m.Coflux(second, "deploy", dir); err == nil || !strings.Contains(err.Error(), "node n1 died while importing this code") {
		t.Errorf("the second deploy: %v", err)
	}

	if third.ID < second.ID { // nodes adopt new code in ID order
		second, third = third, second
	}
	out, err := deploy("three", second.Name)
	if err != nil || !strings.Contains(out, "1 node:") {
		t.Errorf("deploy returned: %s%v", out, err)
	}
	<-second.Done
	if !third.Running() {
		t.Fatal("the third node has also adopted the code")
	}
	expectVersion("three")
	second.Start()
	m.Ready()
	e2e.Await(t, e2e.WaitTimeout, func() string {
		out, err := m.Coflux(third, "deployments", "-o", "json")
		if err != nil || strings.Count(out, "died while importing this code") != 2 {
			return "both nodes should report why they do not have the code: " + out
		}
		return ""
	})
	if out, err := deploy("four", ""); err != nil || !strings.Contains(out, "3 nodes") {
		t.Errorf("deploying working code: %s%v", out, err)
	}
	expectVersion("four")
}

// TestNodesKilledDuringStartup kills all nodes twice, the second time while they reimport deployed
// code. The code must not be blamed for these deaths.
func TestNodesKilledDuringStartup(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	dir := filepath.Join(t.TempDir(), "slow")
	imports := filepath.Join(t.TempDir(), "imports")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	code := "import time\nfrom coflux import workflow\nopen(" + strconv.Quote(imports) + ", 'a').write('x')\ntime.sleep(2)\n\n@workflow()\ndef alive():\n    return 1\n"
	if err := os.WriteFile(filepath.Join(dir, "slow.py"), []byte(code), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := m.Coflux(m.Nodes[0], "deploy", dir); err != nil || !strings.Contains(out, "3 nodes") {
		t.Fatal(out, err)
	}
	for range 2 {
		before, _ := os.ReadFile(imports)
		for _, n := range m.Nodes {
			n.HardKill()
		}
		for _, n := range m.Nodes {
			n.Start()
		}
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if current, _ := os.ReadFile(imports); len(current) < len(before)+3 {
				return "not all nodes have reimported the code"
			}
			return ""
		})
	}
	m.Ready()
	e2e.Await(t, e2e.WaitTimeout, func() string {
		out, err := m.Coflux(m.Nodes[2], "deployments", "-o", "json")
		if err != nil || strings.Contains(out, "cannot serve it") || strings.Count(out, `"n`) < 3 {
			return "not all nodes serve the code: " + out
		}
		return ""
	})
	if out, err := m.Coflux(m.Nodes[0], "submit", "--result", "slow/alive"); err != nil || strings.TrimSpace(out) != "1" {
		t.Error(out, err)
	}
}
