//go:build e2e

package compat

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
)

const paymentModule = `
import os
from coflux import workflow

@workflow
def pay(ref, NEWcents=0):
    assert os.path.exists("GATE"), "down"
    return [locals().get("discount", 0), cents]
`

// TestMovedParameterWithOlderNode inserts a parameter while a node of 0.5.0 leads the mesh, which passes
// arguments by position. Its runs have no names for them, even after its upgrade.
func TestMovedParameterWithOlderNode(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	gate := filepath.Join(m.Dir, "open")
	project := func(inserted string) string {
		return m.WriteProject("shop", map[string]string{"shop.py": strings.NewReplacer("NEW", inserted, "GATE", gate).Replace(paymentModule)})
	}
	m.DelaySchema = true
	older, newer := startWithOlderLeader(t, m, e2e.Baseline(t)[e2e.FromF643f01f], "flows")
	newer.ExpectFailure("--generation requires version 0.6.0", "once", "forget", "--undone", "--generation", "1", "key")
	newer.ExpectCLI("", "deploy", project(""))
	run := e2e.SubmitNoWait(newer, "shop/pay", "a", "900")
	newer.AwaitFailure(run, "down")
	m.Must(os.WriteFile(gate, nil, 0o600))
	if out := newer.CLI("deploy", project("discount=0, ")); !strings.Contains(out.Stdout+out.Stderr, "node n1 passes stored arguments by position") {
		t.Errorf("the deploy does not warn about the older node:\n%s", out)
	}

	older.HardKill()
	older.Program = m.Program
	older.Start()
	m.Ready()
	newer.ExpectFailure("has the parameter cents in another position", "runs", "rerun", run)
	newer.ExpectCLI("", "runs", "rerun", run, "--same-version")
	newer.ExpectResult(run, "[0,900]")
}
