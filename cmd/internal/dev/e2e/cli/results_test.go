//go:build e2e

package cli

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

const missingSecretModule = `
from coflux import task, workflow


@task(secrets=("NO_SUCH_SECRET",))
def rate(currency):
    return 1


@workflow()
def total():
    return rate("USD")
`

// TestFailureNamesStep checks that a failure names its step in the form that commands accept. A
// missing secret is not reported as an internal error.
func TestFailureNamesStep(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("missing_secret.py", missingSecretModule)
	n := m.Add("--repo", "missing_secret")
	m.Ready()
	o := n.CLI("submit", "missing_secret/total")
	if want := `in rate("USD"), step ` + strings.TrimSpace(o.Stdout) + ":2, on node n1:\nworkspace default has no secret"; !strings.Contains(o.Stderr, want) {
		t.Errorf("%s\nwant %q", o, want)
	}
	if o := n.CLI("runs", "list"); !strings.Contains(o.Stdout, "  workspace default has no secret") {
		t.Errorf("runs list: %s", o)
	}
}
