//go:build e2e

package compat

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// A leader of the previous release would take a second session of a node for a restart, so secondary
// workspaces wait for the upgrade.
func TestSecondaryWorkspaceWaitsForUpgrade(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	current := m.Program
	m.Program = e2e.BuildPreviousNode(t)
	old := m.Add("--repo", "flows")
	m.Ready()
	m.Program = current
	m.Add("--repo", "flows")
	n := m.Add("--repo", "flows", "--workspace", "default", "--workspace", "pr/*")
	m.Ready()
	project := m.WriteProject("project", map[string]string{
		"app.py":         "import coflux\n\n@coflux.workflow()\ndef hello():\n    return 1\n",
		"pyproject.toml": "[project]\nname = \"app\"\nversion = \"1\"\n",
	})
	n.ExpectCLI(``, "workspaces", "create", "pr/1")
	n.ExpectFailure(`serving several workspaces requires version 0\.7\.0 .* n1`, "-w", "pr/1", "deploy", project)

	old.GracefulStop()
	old.Program = current
	old.Start()
	m.Ready()
	n.AwaitOutput(`app 1 → 1 node`, "-w", "pr/1", "deploy", project)
	n.AwaitOutput(`^1`, "-w", "pr/1", "runs", "result", e2e.SubmitNoWait(n, "-w", "pr/1", "app/hello"))
}
