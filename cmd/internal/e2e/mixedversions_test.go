package e2e

import (
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

// TestMixedVersionsUnderFaults runs each release in .ci/baseline alongside this build, under load.
// Nodes crash and restart with the other version, and a leader of each version fails over to the
// other version. All guarantees hold throughout.
func TestMixedVersionsUnderFaults(t *testing.T) {
	slow(t)
	t.Parallel()
	for _, commit := range baseline(t)[from9a33083f:] {
		t.Run(commit, func(t *testing.T) { mixVersionsUnderFaults(t, commit) })
	}
}

func mixVersionsUnderFaults(t *testing.T, commit string) {
	old, current := buildNode(t, checkout(t, commit), commit), filepath.Join(bin, "coflux-node")
	m := newMesh(t)
	m.program = old
	for range 3 {
		m.add("--repo", "flows", "--archive-after", "1s")
	}
	m.ready()
	load, stop := m.startRandomLoad()

	// failOver restarts the followers with the given program, and then sends the signal to the
	// leader. One node always runs the old version, so the schema number cannot increase.
	failOver := func(program string, signal syscall.Signal) {
		leader := m.leader()
		followers := m.others(leader)
		for _, n := range followers {
			if n.program == program {
				continue
			}
			load.awaitRuns(5)
			m.hist.nemesis("kill", n)
			n.hardKill()
			n.program = program
			n.start()
			m.ready()
		}
		load.awaitRuns(5)
		m.hist.nemesis(signal.String(), leader)
		leader.signal(t, signal)
		await(t, waitTimeout, func() string {
			doc, err := followers[0].client.Nodes(t.Context())
			if err != nil || doc.Value.Leader == nil || !slices.ContainsFunc(followers, func(n *node) bool { return n.id == *doc.Value.Leader }) {
				return "no follower has become the leader"
			}
			return ""
		})
		load.awaitRuns(5)
		if signal == syscall.SIGSTOP {
			leader.signal(t, syscall.SIGCONT)
		} else {
			leader.wait(t, waitTimeout)
			leader.start()
		}
		m.ready()
	}
	failOver(current, syscall.SIGSTOP)
	failOver(old, syscall.SIGKILL)
	load.awaitRuns(5)
	stop()
	m.settle(waitTimeout)
	m.verify(false)
}
