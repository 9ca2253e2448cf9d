//go:build e2e

package cli

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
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
	dir := m.WriteProject("shop", map[string]string{"shop.py": replayedModule})
	for _, c := range []struct {
		workflow string
		status   int
		text     string
	}{
		{"shop/steady", 0, `"same"`},
		{"shop/varying", 1, "is not deterministic"},
	} {
		o := e2e.RunBinary(t, dir, nil, e2e.WaitTimeout, "coflux", "dev", "--run", c.workflow)
		if o.Status != c.status || !strings.Contains(o.Stdout+o.Stderr, c.text) {
			t.Errorf("%s: want status %d and %s\n%s", c.workflow, c.status, c.text, o)
		}
	}
}
