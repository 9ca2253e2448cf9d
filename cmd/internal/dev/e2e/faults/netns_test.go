//go:build e2e

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// setLinkState disconnects a node from the network ("down"), or reconnects it ("up").
func setLinkState(v *e2e.VirtualNetwork, i int, state string) {
	v.T.Helper()
	if err := e2e.IP("link", "set", v.Port(i), state); err != nil {
		v.T.Fatal(err)
	}
}

// TestPartition partitions executing nodes from the mesh: first a follower, then the leader. The
// tasks on the isolated node stop before the other nodes abandon them, and the other nodes keep
// working. After the partition heals, all nodes form one mesh again.
func TestPartition(t *testing.T) {
	m, vnet := startMeshInNamespaces(t)
	for _, role := range []string{"a follower", "the leader"} {
		t.Run(role, func(t *testing.T) { partition(m, t, vnet, role) })
	}
	m.Settle(e2e.WaitTimeout)
	m.Verify(false)
}

func startMeshInNamespaces(t *testing.T) (*e2e.Mesh, *e2e.VirtualNetwork) {
	vnet := e2e.NewVirtualNetwork(t, 3)
	m := e2e.NewMesh(t)
	for i := range 3 {
		args := []string{"--repo", "flows", "--insecure", "--bind", vnet.IP(i)}
		if i == 0 {
			args = append(args, "--new-mesh")
		} else {
			args = append(args, "--secret-file", filepath.Join(m.Nodes[0].Dir, "mesh-secret"))
		}
		n := m.AddAt(vnet.IP(i), vnet.Namespace(i), args...)
		e2e.Await(t, e2e.WaitTimeout, func() string {
			if _, err := os.Stat(filepath.Join(n.Dir, "mesh-secret")); err != nil {
				return err.Error()
			}
			return ""
		})
	}
	m.Ready()
	return m, vnet
}

func partition(m *e2e.Mesh, t *testing.T, vnet *e2e.VirtualNetwork, role string) {
	var run string
	var task e2e.Effect
	var isolated *e2e.Node
	for i := 0; ; i++ {
		if i == 50 {
			t.Fatalf("no run was assigned to %s", role)
		}
		leader := m.Leader()
		token := fmt.Sprintf("%s%d", strings.ReplaceAll(role, " ", "-"), i)
		run = m.Submit(m.Nodes[i%3], "single", token, token)
		task = m.AwaitStart(token)
		if isolated = m.NodeOfEffect(task); (isolated == leader) == (role == "the leader") {
			break
		}
		m.OpenGate(token)
		m.Value(leader, run)
	}
	majority := m.Others(isolated)
	isolatedIndex := 0
	for i, n := range m.Nodes {
		if n == isolated {
			isolatedIndex = i
		}
	}
	m.History.Nemesis("cut", isolated)
	start := time.Now()
	setLinkState(vnet, isolatedIndex, "down")
	m.Transport.CloseIdleConnections()
	aliveWhenAbandoned := make(chan bool, 1)
	abandoned := make(chan time.Duration, 1)
	go func() {
		_, _ = e2e.AwaitResult(t.Context(), majority[0], m.Workspace, run, e2e.WaitTimeout)
		aliveWhenAbandoned <- e2e.CanRun(task.PID)
		abandoned <- time.Since(start)
	}()
	partitionRun := m.Submit(majority[1], "single", "during-"+isolated.Name+task.Token, "")
	t.Logf("partitioned: the other nodes accepted a submission after %s", time.Since(start).Round(time.Millisecond))
	m.Value(majority[0], partitionRun)
	e2e.Await(t, abandonAfter, func() string {
		if e2e.CanRun(task.PID) {
			return "the task on the isolated node is still running"
		}
		return ""
	})
	t.Logf("the task on the isolated node stopped after %s", time.Since(start).Round(time.Millisecond))
	if <-aliveWhenAbandoned {
		t.Error("the task was still running when it was abandoned (I6)")
	}
	elapsed := <-abandoned
	t.Logf("F6c: abandoned after %s", elapsed.Round(time.Millisecond))
	awaitAbandoned(m, majority[1], run, e2e.WaitTimeout)
	m.History.Nemesis("heal", isolated)
	setLinkState(vnet, isolatedIndex, "up")
	m.Transport.CloseIdleConnections()
	healed := time.Now()
	m.Ready()
	t.Logf("the mesh converged %s after the partition healed", time.Since(healed).Round(time.Millisecond))
	m.Value(isolated, m.Submit(isolated, "single", "healed-"+task.Token, ""))
}
