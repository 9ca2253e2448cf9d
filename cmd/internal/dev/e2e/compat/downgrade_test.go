//go:build e2e

package compat

import (
	"errors"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// The first use of a new format rules out a downgrade. Its client can decline that, and is told
// otherwise, also through a node that is not the leader.
func TestClientIsAskedBeforeEndOfDowngrade(t *testing.T) {
	t.Parallel()
	previous := e2e.BuildPreviousNode(t)
	next := e2e.BuildNextNode(t)
	m := startThreeNodes(t, previous, "--repo", "flows")
	restartWith(next, m.Nodes...)
	n := m.Others(m.Leader())[0]
	n.AwaitOutput(`downgrade to version \S+ is still possible until`, "nodes")

	declined := errors.New("declined")
	cautious := *n.Client
	cautious.ConfirmDowngradeEnd = func(string) error { return declined }
	if err := cautious.PauseWorkspace(t.Context(), m.Workspace); !errors.Is(err, declined) {
		t.Fatalf("the declined request returned %v", err)
	}
	restartWith(previous, m.Nodes...)
	restartWith(next, m.Nodes...)

	n = m.Others(m.Leader())[0]
	n.AwaitOutput(`is still possible until`, "nodes")
	const reason = "because pausing a workspace needs newer data formats"
	out := n.CLI("workspaces", "pause")
	if out.Status != 0 || !strings.Contains(out.Stderr, reason) {
		t.Errorf("the command does not warn: %s", out)
	}
	m.Leader().AwaitLog("the mesh can no longer be downgraded.*" + reason + ".*request=(pause_workspace)")
	n.AwaitOutput(`is no longer possible`, "nodes")
}
