//go:build e2e

package faults

import (
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const backlogSource = `import os, coflux
@coflux.workflow()
def job(): return %q + os.environ["MODE"]
@coflux.workflow()
def mail(%s): return [%[1]q, to]
`

func TestFixReachesTheBacklog(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	n, _, _ := m.Add(), m.Add(), m.Add()
	m.Ready()
	project := func(name, parameters, setting string) string {
		return m.WriteProject("shop", map[string]string{"shop.py": fmt.Sprintf(backlogSource, name, parameters), "pyproject.toml": "[tool.coflux]\npackages = false\n" + setting})
	}
	queue := func() string {
		n.ExpectCLI(``, "workspaces", "pause")
		return e2e.SubmitNoWait(n, "shop/job")
	}
	finish := func(run, want string) {
		t.Helper()
		n.ExpectCLI(``, "workspaces", "resume")
		n.ExpectResult(run, want)
	}
	const keep = "queued-runs = 'keep'"
	n.ExpectCLI(``, "env", "set", "MODE=1")
	n.ExpectCLI(``, "deploy", project("good", "to, text", keep))
	n.ExpectCLI(``, "deploy", project("bad", "text, to", keep))

	run, swapped := queue(), e2e.SubmitNoWait(n, "shop/mail", "1", "2")
	n.ExpectOutput(0, `2 queued runs will get this change`, "rollback", "shop")
	leader := m.Leader()
	leader.HardKill()
	n = m.Others(leader)[0]
	m.Leader()
	finish(run, `"good1"`)
	n.ExpectResult(swapped, `["good",2]`) // its arguments keep their names

	kept, moved := queue(), queue()
	n.ExpectOutput(2, `(?s)is itself a rollback.*--to 2`, "rollback", "shop")
	n.ExpectCLI(`restores the code of version 2`, "rollback", "shop", "--to", "2", "--keep-queued")
	n.ExpectOutput(0, `2 runs, queued.*runs move --queued`, "env", "set", "MODE=2")
	n.ExpectCLI(`1 run moved`, "runs", "move", "--queued", moved)
	finish(kept, `"good1"`)
	n.ExpectResult(moved, `"bad2"`)

	run = queue()
	n.ExpectOutput(0, `1 run, queued`, "deploy", project("next", "to", keep))
	n.ExpectCLI(`1 run moved`, "runs", "move", "--queued", "--yes", "--search", "version:shop@4")
	n.ExpectCLI(`No runs found`, "runs", "move", "--queued")
	n.ExpectFailure(`invalid queued-runs`, "deploy", project("fixed", "to", "queued-runs = true"))
	n.ExpectOutput(0, `1 queued run will get this change`, "deploy", project("fixed", "to", ""))
	n.ExpectOutput(0, `1 queued run will get this change`, "env", "set", "MODE=3")
	finish(run, `"fixed3"`)
}
