package e2e

import (
	"slices"
	"strings"
	"testing"
)

// TestManifests checks that the modules a node serves are registered automatically, stay registered
// while no node serves them, follow code changes, and can be archived and registered externally.
func TestManifests(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	m.write("shop.py", "from coflux import workflow\n\n@workflow()\ndef old():\n    return 1\n")
	n := m.add("--repo", "flows", "--repo", "shop", "--reload")
	m.ready()
	n.expectCLI(`(?m)^flows\n(  .*\n)*  hello\(name\)\n(.*\n)*shop\n  old\(\)\n`, "manifests", "inspect")
	m.write("shop.py", "from coflux import workflow\n\n@workflow()\ndef new(x):\n    return x\n")
	await(t, waitTimeout, func() string {
		if o := n.cli("manifests", "inspect"); !strings.Contains(o.stdout, "shop\n  new(x)\n") {
			return "the changed module is not registered: " + o.String()
		}
		return ""
	})
	n.expectCLI(`^R\w+\n$`, "submit", "shop/new", "1")
	if o := n.cli("submit", "shop/old"); o.status != 2 || !strings.HasPrefix(o.stderr, "failed to get workflow: ") {
		t.Errorf("submitting a removed workflow: %s", o)
	}

	n.expectCLI(`^Archived module 'shop'\.\n$`, "manifests", "archive", "shop")
	if o := n.cli("manifests", "inspect"); strings.Contains(o.stdout, "shop") {
		t.Errorf("after archiving: %s", o)
	}
	if o := n.cli("submit", "shop/new", "1"); o.status != 2 || !strings.HasPrefix(o.stderr, "failed to get workflow: ") {
		t.Errorf("submitting an archived workflow: %s", o)
	}
	n.expectCLI(`^Manifest\(s\) registered\.\n$`, "manifests", "register", "--path", m.code, "shop")
	n.expectCLI(`(?m)^shop\n  new\(x\)\n`, "manifests", "inspect")

	// While no node serves the module, it is still listed and can be submitted. The run starts when
	// a node serves it again.
	n.gracefulStop()
	originalArgs := slices.Clone(n.args)
	n.args = slices.DeleteFunc(n.args, func(arg string) bool { return slices.Contains([]string{"--repo", "flows", "shop", "--reload"}, arg) })
	n.servesModules = false
	n.start()
	m.ready()
	n.expectCLI(`(?m)^shop\n  new\(x\)\n`, "manifests", "inspect")
	run := n.expectCLI(`run: R\w+`, "submit", "shop/new", "2", "--no-wait")
	run = strings.TrimSuffix(run[strings.Index(run, "R"):], ").")
	n.expectCLI(`(?m)^`+run+`:1:1 `, "queue", "--no-watch")
	n.gracefulStop()
	n.args, n.servesModules = originalArgs, true
	n.start()
	m.ready()
	n.expectCLI(`^● 1:1 `, "runs", "inspect", "--wait", run)
	n.expectCLI(`^2\n$`, "runs", "result", run)
}

// TestExternallyRegisteredManifests checks that a node that does not register manifests itself
// serves the manifests that others register.
func TestExternallyRegisteredManifests(t *testing.T) {
	t.Parallel()
	slow(t)
	m := newMesh(t)
	n := m.add("--repo", "flows", "--register=false")
	m.ready()
	n.expectCLI(`^No modules registered\.\n$`, "manifests", "inspect")
	if o := n.cli("submit", "flows/hello", `"Joe"`); o.status != 2 || !strings.HasPrefix(o.stderr, "failed to get workflow: ") {
		t.Errorf("submitting an unregistered workflow: %s", o)
	}
	n.expectCLI(`^Manifest\(s\) registered\.\n$`, "manifests", "register", "--path", m.code, "flows")
	n.expectCLI(`^R\w+\n$`, "submit", "flows/hello", `"Joe"`)
}
