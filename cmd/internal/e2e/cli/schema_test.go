//go:build e2e

package cli

import (
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/e2e"
	"github.com/coflux-mesh/coflux/consensus/state"
)

// Outside tests, a new mesh can be downgraded until it uses a feature that needs a newer schema.
func TestSchemaIsRaisedOnFirstUse(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.DelaySchema = true
	n := m.Add("--repo", "flows")
	m.Ready()
	if got, _ := n.Schema(); got != state.Baseline {
		t.Error("a new mesh has raised its schema number")
	}
	n.ExpectCLI("", "history", "set", "--keep-values", "1h", "--yes")
	if got, _ := n.Schema(); got != state.FeatureRetention.Schema {
		t.Errorf("the schema number is %d after --keep-values, want %d", got, state.FeatureRetention.Schema)
	}
}
