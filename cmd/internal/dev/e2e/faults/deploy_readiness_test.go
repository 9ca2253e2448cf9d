//go:build e2e

package faults

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// The node is dead when the deploy starts, but gossip does not know that yet.
func TestDeployNamesNodeThatIsNotReady(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	leader := m.Leader()
	dead := m.Others(leader)[0]
	source := "from coflux import workflow\n@workflow\ndef pay(): pass\n"
	project := m.WriteProject("bank", map[string]string{"bank.py": source})
	dead.HardKill()
	o := leader.CLI("deploy", project)
	if !strings.Contains(o.Stdout, "bank 1 → 2 nodes") || !strings.Contains(o.Stderr, dead.Name+" is offline") {
		t.Errorf("the deploy does not name %s: %s", dead.Name, o)
	}
}
