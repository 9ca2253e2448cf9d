//go:build e2e

package compat

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// startVersion040 starts a mesh of version 0.4.0.
func startVersion040(t *testing.T, nodes int, args ...string) *e2e.Mesh {
	m := e2e.NewMesh(t)
	commit := e2e.Baseline(t)[e2e.FromF4ae0209]
	m.Program = e2e.BuildNode(t, e2e.Checkout(t, commit), commit)
	for range nodes {
		m.Add(append([]string{"--repo", "flows"}, args...)...)
	}
	m.Ready()
	return m
}

func restartAllWith(m *e2e.Mesh, program string) {
	for _, n := range m.Nodes {
		n.GracefulStop()
		n.Program = program
		n.Start()
		m.Ready()
	}
}

func deployShop(m *e2e.Mesh, code string) {
	m.T.Helper()
	dir := m.WriteProject("shop", map[string]string{"pyproject.toml": "[tool.coflux]\npackages = false\n", "shop.py": code})
	m.Nodes[0].ExpectCLI("", "deploy", dir)
}

// A rollback that moves a queued run rules out a downgrade. Its client can decline that, and is told
// otherwise, also through a node that is not the leader.
func TestRollbackReportsEndOfDowngrade(t *testing.T) {
	t.Parallel()
	m := startVersion040(t, 3)
	const code = "import coflux\n@coflux.workflow\ndef which(): return "
	deployShop(m, code+"1")
	current := filepath.Join(e2e.Bin, "coflux-node")
	restartAllWith(m, current)
	deployShop(m, code+"2")
	n := m.Others(m.Leader())[0]
	n.AwaitOutput(`downgrade to version 0\.4\.0 is still possible until`, "nodes")
	e2e.SubmitNoWait(n, "--delay", "1h", "shop/which")

	declined, cautious := errors.New("declined"), *n.Client
	cautious.ConfirmDowngradeEnd = func(string) error { return declined }
	if _, err := cautious.RollbackWithOptions(t.Context(), m.Workspace, "shop", client.RollbackOptions{Expects: 2}); !errors.Is(err, declined) {
		t.Fatalf("the declined rollback returned %v", err)
	}
	restartAllWith(m, m.Program)
	restartAllWith(m, current)

	n = m.Others(m.Leader())[0]
	n.AwaitOutput(`downgrade to version 0\.4\.0 is still possible until`, "nodes")
	n.ExpectCLI("^2", "submit", "--result", "shop/which")
	const reason = "the mesh can no longer be downgraded to version 0.4.0, because moving queued runs needs newer data formats"
	if out := n.CLI("rollback", "shop"); out.Status != 0 || !strings.Contains(out.Stderr, "warning: "+reason) {
		t.Errorf("the rollback does not warn: %s", out)
	}
	m.Leader().AwaitLog(reason + ".*request=(deploy)")
	n.AwaitOutput(`downgrade to version 0\.4\.0 is no longer possible`, "nodes")
}

// The workflows whose results the upgrade changes are named before and after it, whenever their
// code is current.
func TestSecretParametersAreNamed(t *testing.T) {
	t.Parallel()
	if e2e.LibrariesPython() == "" {
		t.Skip("needs pydantic: set COFLUX_TEST_PYTHON")
	}
	m := startVersion040(t, 1, "--python", e2e.LibrariesPython())
	const code = `from coflux import workflow
from pydantic import SecretBytes, SecretStr
@workflow
def header(name: str, token: SecretStr, spare: SecretBytes | None = None): return f"Bearer {token}"
@workflow
def plain(secret: str = "SecretStr"): pass
`
	deployShop(m, code)
	n := m.Nodes[0]
	expectNamed := func(want int) {
		t.Helper()
		check := e2e.RunBinary(t, m.Dir, nil, e2e.WaitTimeout, "coflux-node", "check-upgrade", "--data-dir", n.Dir)
		if check.Status != 0 {
			t.Errorf("check-upgrade: %s", check)
		}
		outputs := []string{check.Stdout}
		if n.Program != m.Program {
			outputs = append(outputs, n.CLI("doctor").Stdout)
		}
		for _, out := range outputs {
			if strings.Count(out, "shop/header(token, spare)") != want || strings.Contains(out, "shop/plain") {
				t.Errorf("want the workflow to be named %d times:\n%s", want, out)
			}
		}
	}
	expectNamed(1)
	restartAllWith(m, filepath.Join(e2e.Bin, "coflux-node"))
	n.AwaitOutput(`still possible until`, "nodes")
	expectNamed(1)
	deployShop(m, strings.Replace(code, "{token}", "{token.get_secret_value()}", 1))
	expectNamed(0)
	n.ExpectOutput(0, `warning: workflow shop/header\(token, spare\)`, "rollback", "shop")
	expectNamed(1)
}
