package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// virtualNetwork is a set of network namespaces, one per node, on a bridge.
type virtualNetwork struct {
	t      *testing.T
	prefix string
	subnet string
}

func ip(args ...string) error {
	if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}

// bridges lists the bridges that this test binary has created.
var bridges []string

// removeBridges is called after all tests have finished.
func removeBridges() {
	for _, name := range bridges {
		_ = ip("link", "del", name)
	}
}

// newVirtualNetwork creates the namespaces, or skips the test if that is not possible. It then
// marks the test as parallel.
//
// A browser drops its requests whenever the machine gains or loses an address, which leaves its
// page empty. So a bridge gets its address while no other test is running and keeps it until the
// end, and no link gets an IPv6 address, which would appear later.
func newVirtualNetwork(t *testing.T, nodes int) *virtualNetwork {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	if _, err := exec.LookPath("ip"); err != nil {
		t.Skip("network namespaces need the ip command")
	}
	n := len(bridges) + 1
	vnet := &virtualNetwork{t: t, prefix: fmt.Sprintf("cfx%d%c", os.Getpid()%100000, 'a'+n%26), subnet: fmt.Sprintf("10.77.%d.", (os.Getpid()+n)%250)}
	bridges = append(bridges, vnet.prefix)
	t.Cleanup(func() {
		for i := range nodes {
			_ = ip("netns", "del", vnet.ns(i))
		}
	})
	steps := [][]string{
		{"link", "add", vnet.prefix, "type", "bridge"},
		{"link", "set", vnet.prefix, "addrgenmode", "none"},
		{"addr", "add", vnet.subnet + "254/24", "dev", vnet.prefix},
		{"link", "set", vnet.prefix, "up"},
	}
	for i := range nodes {
		steps = append(steps,
			[]string{"netns", "add", vnet.ns(i)},
			[]string{"link", "add", vnet.port(i), "type", "veth", "peer", "name", "eth0", "netns", vnet.ns(i)},
			[]string{"link", "set", vnet.port(i), "addrgenmode", "none"},
			[]string{"link", "set", vnet.port(i), "master", vnet.prefix, "up"},
			[]string{"-n", vnet.ns(i), "addr", "add", vnet.ip(i) + "/24", "dev", "eth0"},
			[]string{"-n", vnet.ns(i), "link", "set", "eth0", "up"},
			[]string{"-n", vnet.ns(i), "link", "set", "lo", "up"})
	}
	for _, s := range steps {
		if err := ip(s...); err != nil {
			t.Skipf("cannot create network namespaces here: %v", err)
		}
	}
	t.Parallel()
	return vnet
}

func (v *virtualNetwork) ns(i int) string   { return fmt.Sprintf("%sn%d", v.prefix, i) }
func (v *virtualNetwork) port(i int) string { return fmt.Sprintf("%sv%d", v.prefix, i) }
func (v *virtualNetwork) ip(i int) string   { return fmt.Sprintf("%s%d", v.subnet, i+1) }

// setLinkState disconnects a node from the network ("down"), or reconnects it ("up").
func (v *virtualNetwork) setLinkState(i int, state string) {
	v.t.Helper()
	if err := ip("link", "set", v.port(i), state); err != nil {
		v.t.Fatal(err)
	}
}

// TestPartition partitions executing nodes from the mesh: first a follower, then the leader. The
// tasks on the isolated node die before the other nodes abandon them, and the other nodes keep
// working. After the partition heals, all nodes form one mesh again.
func TestPartition(t *testing.T) {
	slow(t)
	vnet := newVirtualNetwork(t, 3)
	m := newMesh(t)
	for i := range 3 {
		args := []string{"--repo", "flows", "--insecure", "--bind", vnet.ip(i)}
		if i == 0 {
			args = append(args, "--new-mesh")
		} else {
			args = append(args, "--secret-file", filepath.Join(m.nodes[0].dir, "mesh-secret"))
		}
		n := m.addAt(vnet.ip(i), vnet.ns(i), args...)
		await(t, waitTimeout, func() string {
			if _, err := os.Stat(filepath.Join(n.dir, "mesh-secret")); err != nil {
				return err.Error()
			}
			return ""
		})
	}
	m.ready()
	for _, role := range []string{"a follower", "the leader"} {
		t.Run(role, func(t *testing.T) { m.partition(t, vnet, role) })
	}
	m.settle(waitTimeout)
	m.verify(false)
}

func (m *mesh) partition(t *testing.T, vnet *virtualNetwork, role string) {
	var run string
	var task effect
	var isolated *node
	for i := 0; ; i++ {
		if i == 50 {
			t.Fatalf("no run was assigned to %s", role)
		}
		leader := m.leader()
		token := fmt.Sprintf("%s%d", strings.ReplaceAll(role, " ", "-"), i)
		run = m.submit(m.nodes[i%3], "single", token, token)
		task = m.awaitStart(token)
		if isolated = m.nodeOfEffect(task); (isolated == leader) == (role == "the leader") {
			break
		}
		m.openGate(token)
		m.value(leader, run)
	}
	majority := m.others(isolated)
	isolatedIndex := 0
	for i, n := range m.nodes {
		if n == isolated {
			isolatedIndex = i
		}
	}
	m.hist.nemesis("cut", isolated)
	start := time.Now()
	vnet.setLinkState(isolatedIndex, "down")
	m.transport.CloseIdleConnections()
	aliveWhenAbandoned := make(chan bool, 1)
	abandoned := make(chan time.Duration, 1)
	go func() {
		_, _ = awaitResult(t.Context(), majority[0], m.workspace, run, waitTimeout)
		aliveWhenAbandoned <- alive(task.PID)
		abandoned <- time.Since(start)
	}()
	partitionRun := m.submit(majority[1], "single", "during-"+isolated.name+task.Token, "")
	t.Logf("partitioned: the other nodes accepted a submission after %s", time.Since(start).Round(time.Millisecond))
	m.value(majority[0], partitionRun)
	await(t, abandonAfter, func() string {
		if alive(task.PID) {
			return "the task on the isolated node is still running"
		}
		return ""
	})
	t.Logf("the task on the isolated node exited after %s", time.Since(start).Round(time.Millisecond))
	if <-aliveWhenAbandoned {
		t.Error("the task was still running when it was abandoned (I6)")
	}
	elapsed := <-abandoned
	t.Logf("F6c: abandoned after %s", elapsed.Round(time.Millisecond))
	if limit := abandonAfter + 2*time.Second; elapsed > limit {
		t.Errorf("abandoned after %s, want at most %s", elapsed, limit)
	}
	m.awaitAbandoned(majority[1], run, waitTimeout)
	m.hist.nemesis("heal", isolated)
	vnet.setLinkState(isolatedIndex, "up")
	m.transport.CloseIdleConnections()
	healed := time.Now()
	m.ready()
	t.Logf("the mesh converged %s after the partition healed", time.Since(healed).Round(time.Millisecond))
	m.value(isolated, m.submit(isolated, "single", "healed-"+task.Token, ""))
}
