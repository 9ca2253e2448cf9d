//go:build e2e

package compat

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestUpgradeAndRollback upgrades a mesh node by node under load, from the previous release to this
// build, rolls it back, and then upgrades it to a version with a new format. The format is refused
// until the last node is upgraded. After its first use, an older node refuses to start and damages
// nothing. No submission fails, and no run is lost or executed twice.
func TestUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	oldProgram := e2e.BuildPreviousNode(t)
	nextProgram := e2e.BuildNextNode(t)
	m := startThreeNodes(t, oldProgram, "--repo", "flows")
	stop := m.StartSubmitting("r")
	restartWith(filepath.Join(e2e.Bin, "coflux-node"), m.Nodes...)
	restartWith(oldProgram, m.Nodes...)
	restartWith(nextProgram, m.Nodes[:2]...)

	last := m.Nodes[2]
	var refusal *client.Error
	err := m.Nodes[0].Client.PauseWorkspace(t.Context(), m.Workspace)
	if !errors.As(err, &refusal) || refusal.Code != "upgrade_needed" || !strings.Contains(refusal.Message, last.Name) {
		t.Errorf("%s does not support the new format, and its first use returned: %v", last.Name, err)
	}
	if out := e2e.RunBinary(t, m.Dir, nil, e2e.WaitTimeout, "coflux", "--host", m.Nodes[0].Host(), "nodes"); !strings.Contains(out.Stdout, "different versions") {
		t.Errorf("the list of nodes does not mention the different versions: %s", out)
	}
	restartWith(nextProgram, last)
	e2e.Await(t, e2e.WaitTimeout, func() string { // the leader records the upgrade shortly
		if err := last.Client.PauseWorkspace(t.Context(), m.Workspace); err != nil {
			return err.Error()
		}
		return ""
	})
	if err := last.Client.ResumeWorkspace(t.Context(), m.Workspace); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d submissions during the upgrades", stop())
	m.Settle(e2e.WaitTimeout)

	last.GracefulStop()
	last.Program = oldProgram
	last.Start()
	if status := last.Wait(t, e2e.WaitTimeout); status != 1 || !strings.Contains(last.Tail(1), "install version 9.0.0") {
		t.Errorf("the older version exited with status %d and logged: %s", status, last.Tail(1))
	}
	last.Program = nextProgram
	last.Start()
	m.Ready()
	m.Verify(true)
}

// startThreeNodes starts a mesh of one program.
func startThreeNodes(t *testing.T, program string, args ...string) *e2e.Mesh {
	t.Helper()
	m := e2e.NewMesh(t)
	m.Program = program
	for range 3 {
		m.Add(args...)
	}
	m.Ready()
	return m
}

// restartWith restarts the nodes with a program, one at a time.
func restartWith(program string, nodes ...*e2e.Node) {
	for _, n := range nodes {
		n.GracefulStop()
		n.Program = program
		n.Start()
		n.Mesh.Ready()
	}
}
