package e2e

import (
	"os"
	"path/filepath"
	"slices"
)

// StartWorker starts a worker that serves the flows module and is attached to a node.
func (m *Mesh) StartWorker(host string, args ...string) *Proc {
	m.T.Helper()
	return m.LaunchWorker(host, "worker.log", slices.Concat([]string{"--path", m.Code, "--drain-timeout", "20s"}, args, []string{"flows"})...)
}

// LaunchWorker starts a worker with exactly these arguments. It logs to a file in the mesh's directory.
func (m *Mesh) LaunchWorker(hosts, logFile string, args ...string) *Proc {
	m.T.Helper()
	log := filepath.Join(m.Dir, logFile)
	p := Launch(m.T, log, m.Dir, append([]string{filepath.Join(Bin, "coflux"), "--host", hosts, "worker"}, args...), "TMPDIR="+m.T.TempDir())
	m.T.Cleanup(func() {
		p.Kill(m.T)
		if m.T.Failed() {
			data, _ := os.ReadFile(log)
			m.T.Logf("worker log:\n%s", data)
		}
	})
	return p
}

// AwaitAgents waits until the given number of agents are connected.
func (m *Mesh) AwaitAgents(n *Node, agents int) {
	m.T.Helper()
	Await(m.T, WaitTimeout, func() string {
		if doc, err := n.Client.Sessions(m.T.Context(), m.Workspace); err == nil && len(doc.Value) == agents {
			return ""
		}
		return "the worker is not connected"
	})
}
