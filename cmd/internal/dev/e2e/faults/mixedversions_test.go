//go:build e2e

package faults

import (
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/consensus/state"
)

// TestMixedVersionsUnderFaults runs the previous release alongside this build, under load.
// Nodes crash and restart with the other version, and a leader of each version fails over to the
// other version. All guarantees hold throughout.
func TestMixedVersionsUnderFaults(t *testing.T) {
	t.Parallel()
	old := e2e.BuildPreviousNode(t)
	current := filepath.Join(e2e.Bin, "coflux-node")
	m := e2e.NewMesh(t)
	// If both versions support the same schema, the mesh starts at it, and both write the newest formats.
	m.DelaySchema = state.Supported.MaxSchema() > state.Baseline
	m.Program = old
	for range 3 {
		m.Add("--repo", "flows", "--archive-after", "1s")
	}
	m.Ready()
	load, stop := startRandomLoad(m)

	// failOver restarts the followers with the given program, and then sends the signal to the
	// leader. One node always runs the old version, so the schema number cannot increase.
	failOver := func(program string, signal syscall.Signal) {
		leader := m.Leader()
		followers := m.Others(leader)
		for _, n := range followers {
			if n.Program == program {
				continue
			}
			load.awaitRuns(5)
			m.History.Nemesis("kill", n)
			n.HardKill()
			n.Program = program
			n.Start()
			m.Ready()
		}
		load.awaitRuns(5)
		m.History.Nemesis(signal.String(), leader)
		leader.Signal(t, signal)
		e2e.Await(t, e2e.WaitTimeout, func() string {
			doc, err := followers[0].Client.Nodes(t.Context())
			if err != nil || doc.Value.Leader == nil || !slices.ContainsFunc(followers, func(n *e2e.Node) bool { return n.ID == *doc.Value.Leader }) {
				return "no follower has become the leader"
			}
			return ""
		})
		load.awaitRuns(5)
		if signal == syscall.SIGSTOP {
			leader.Signal(t, syscall.SIGCONT)
		} else {
			leader.Wait(t, e2e.WaitTimeout)
			leader.Start()
		}
		m.Ready()
	}
	failOver(current, syscall.SIGSTOP)
	failOver(old, syscall.SIGKILL)
	load.awaitRuns(5)
	stop()
	m.Settle(e2e.WaitTimeout)
	m.Verify(false)
}
