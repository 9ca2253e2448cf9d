//go:build e2e

package compat

import (
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const unreadFailure = `
import coflux

cursor = coflux.State("cursor", default=0)

@coflux.task
async def load():
    raise ConnectionError("down")

@coflux.workflow(durable=True)
async def sync():
    load.submit()
    load()
    await coflux.next_event("go")
    cursor.set(1)
`

// A run of version 0.6.0 has no record of the errors that it has read, so it commits as before.
func TestUnreadFailureInRunInFlight(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Program = buildFormat8Node(t)
	m.Write("rows.py", unreadFailure)
	n := m.Add("--repo", "rows", "--python", formatPython())
	m.Ready()
	run := e2e.SubmitNoWait(n, "rows/sync")
	n.AwaitOutput(run, "events", "list", "go")
	restartWith(filepath.Join(e2e.Bin, "coflux-node"), n)

	n.ExpectCLI("", "events", "send", "go", "true")
	m.AwaitValue(n, run)
	n.ExpectCLI("^1\n$", "state", "get", "cursor")
}
