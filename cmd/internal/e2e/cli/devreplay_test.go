//go:build e2e

package cli

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
)

const replayedModule = `
import uuid
from coflux import task, workflow

@task
def echo(value):
    return value

@workflow(durable=True)
def steady():
    return echo("same")

@workflow(durable=True)
def varying():
    echo(str(uuid.uuid4()))
`

func TestDevReplaysDurableRuns(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	with := m.WriteProject("with", map[string]string{"shop.py": replayedModule, "pyproject.toml": "[tool.coflux]\nedition = \"2027\"\n"})
	without := m.WriteProject("without", map[string]string{"shop.py": replayedModule})
	for _, c := range []struct {
		dir, workflow string
		status        int
		text          string
	}{
		{with, "shop/steady", 0, `"same"`},
		{with, "shop/varying", 1, "is not deterministic"},
		{without, "shop/varying", 0, "null"},
	} {
		o := e2e.RunBinary(t, c.dir, nil, e2e.WaitTimeout, "coflux", "dev", "--run", c.workflow)
		if o.Status != c.status || !strings.Contains(o.Stdout+o.Stderr, c.text) {
			t.Errorf("%s in %s: want status %d and %s\n%s", c.workflow, c.dir, c.status, c.text, o)
		}
	}
}
