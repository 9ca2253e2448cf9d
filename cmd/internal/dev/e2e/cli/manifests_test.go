//go:build e2e

package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestManifests checks that the modules a node serves are registered automatically, stay registered
// while no node serves them, follow code changes, and can be archived and registered externally.
func TestManifests(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("shop.py", "from coflux import workflow\n\n@workflow()\ndef old():\n    return 1\n")
	n := m.Add("--repo", "flows", "--repo", "shop", "--reload")
	m.Ready()
	n.ExpectCLI(`(?m)^flows\n(  .*\n)*  hello\(name\)\n(.*\n)*shop\n  old\(\)\n`, "manifests", "inspect")
	m.Write("shop.py", "from coflux import workflow\n\n@workflow()\ndef new(x):\n    return x\n")
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if o := n.CLI("manifests", "inspect"); !strings.Contains(o.Stdout, "shop\n  new(x)\n") {
			return "the changed module is not registered: " + o.String()
		}
		return ""
	})
	n.ExpectCLI(`^R\w+\n$`, "submit", "shop/new", "1")
	if o := n.CLI("submit", "shop/old"); o.Status != 2 || !strings.HasPrefix(o.Stderr, "failed to get workflow: ") {
		t.Errorf("submitting a removed workflow: %s", o)
	}

	n.ExpectCLI(`^Archived module 'shop'\.\n$`, "manifests", "archive", "shop")
	if o := n.CLI("manifests", "inspect"); strings.Contains(o.Stdout, "shop") {
		t.Errorf("after archiving: %s", o)
	}
	if o := n.CLI("submit", "shop/new", "1"); o.Status != 2 || !strings.HasPrefix(o.Stderr, "failed to get workflow: ") {
		t.Errorf("submitting an archived workflow: %s", o)
	}
	n.ExpectCLI(`^Manifest\(s\) registered\.\n$`, "manifests", "register", "--path", m.Code, "shop")
	n.ExpectCLI(`(?m)^shop\n  new\(x\)\n`, "manifests", "inspect")

	// While no node serves the module, it is still listed and can be submitted. The run starts when
	// a node serves it again.
	n.GracefulStop()
	originalArgs := slices.Clone(n.Args)
	n.Args = slices.DeleteFunc(n.Args, func(arg string) bool { return slices.Contains([]string{"--repo", "flows", "shop", "--reload"}, arg) })
	n.ServesModules = false
	n.Start()
	m.Ready()
	n.ExpectCLI(`(?m)^shop\n  new\(x\)\n`, "manifests", "inspect")
	run := n.ExpectCLI(`run: R\w+`, "submit", "shop/new", "2", "--no-wait")
	run = strings.TrimSuffix(run[strings.Index(run, "R"):], ").")
	n.ExpectCLI(`(?m)^`+run+`:1:1 `, "queue", "--no-watch")
	n.GracefulStop()
	n.Args, n.ServesModules = originalArgs, true
	n.Start()
	m.Ready()
	n.ExpectCLI(`^● 1:1 `, "runs", "inspect", "--wait", run)
	n.ExpectCLI(`^2\n$`, "runs", "result", run)
}

// TestExternallyRegisteredManifests checks that a node that does not register manifests itself
// serves the manifests that others register.
func TestExternallyRegisteredManifests(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	n := m.Add("--repo", "flows", "--register=false")
	m.Ready()
	n.ExpectCLI(`^No modules registered\.\n$`, "manifests", "inspect")
	if o := n.CLI("submit", "flows/hello", `"Joe"`); o.Status != 2 || !strings.HasPrefix(o.Stderr, "failed to get workflow: ") {
		t.Errorf("submitting an unregistered workflow: %s", o)
	}
	n.ExpectCLI(`^Manifest\(s\) registered\.\n$`, "manifests", "register", "--path", m.Code, "flows")
	n.ExpectCLI(`^R\w+\n$`, "submit", "flows/hello", `"Joe"`)
}
