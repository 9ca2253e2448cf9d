//go:build e2e

package compat

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const inlineApp = `import os
from coflux import task, workflow

@task(inline=True)
def pid():
    return os.getpid()

@workflow(durable=True)
def is_inline():
    return pid() == os.getpid()
`

// An inline task is an ordinary one until every node has been upgraded.
func TestInlineTaskWaitsForUpgrade(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	current := m.Program
	m.Program = e2e.BuildPreviousNode(t)
	old := m.Add("--repo", "flows")
	m.Ready()
	m.Program = current
	m.Add("--repo", "flows")
	n := m.Add("--repo", "flows")
	m.Ready()
	project := m.WriteProject("project", map[string]string{
		"app.py":         inlineApp,
		"pyproject.toml": "[project]\nname = \"app\"\nversion = \"1\"\n[tool.coflux]\nedition = \"2027\"\n",
	})
	n.ExpectCLI(``, "deploy", project)
	n.AwaitOutput(`^false`, "runs", "result", e2e.SubmitNoWait(n, "app/is_inline"))

	old.GracefulStop()
	old.Program = current
	old.Start()
	m.Ready()
	n.AwaitOutput(`^true`, "runs", "result", e2e.SubmitNoWait(n, "app/is_inline"))
}
