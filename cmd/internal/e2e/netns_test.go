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
	w := &virtualNetwork{t: t, prefix: fmt.Sprintf("cfx%d%c", os.Getpid()%100000, 'a'+n%26), subnet: fmt.Sprintf("10.77.%d.", (os.Getpid()+n)%250)}
	bridges = append(bridges, w.prefix)
	t.Cleanup(func() {
		for i := range nodes {
			_ = ip("netns", "del", w.ns(i))
		}
	})
	steps := [][]string{
		{"link", "add", w.prefix, "type", "bridge"},
		{"link", "set", w.prefix, "addrgenmode", "none"},
		{"addr", "add", w.subnet + "254/24", "dev", w.prefix},
		{"link", "set", w.prefix, "up"},
	}
	for i := range nodes {
		steps = append(steps,
			[]string{"netns", "add", w.ns(i)},
			[]string{"link", "add", w.port(i), "type", "veth", "peer", "name", "eth0", "netns", w.ns(i)},
			[]string{"link", "set", w.port(i), "addrgenmode", "none"},
			[]string{"link", "set", w.port(i), "master", w.prefix, "up"},
			[]string{"-n", w.ns(i), "addr", "add", w.ip(i) + "/24", "dev", "eth0"},
			[]string{"-n", w.ns(i), "link", "set", "eth0", "up"},
			[]string{"-n", w.ns(i), "link", "set", "lo", "up"})
	}
	for _, s := range steps {
		if err := ip(s...); err != nil {
			t.Skipf("cannot create network namespaces here: %v", err)
		}
	}
	t.Parallel()
	return w
}

func (w *virtualNetwork) ns(i int) string   { return fmt.Sprintf("%sn%d", w.prefix, i) }
func (w *virtualNetwork) port(i int) string { return fmt.Sprintf("%sv%d", w.prefix, i) }
func (w *virtualNetwork) ip(i int) string   { return fmt.Sprintf("%s%d", w.subnet, i+1) }

// setLinkState disconnects a node from the network ("down"), or reconnects it ("up").
func (w *virtualNetwork) setLinkState(i int, state string) {
	w.t.Helper()
	if err := ip("link", "set", w.port(i), state); err != nil {
		w.t.Fatal(err)
	}
}

// TestPartition partitions executing nodes from the mesh: first a follower, then the leader. The
// task bodies on the isolated node die before the other nodes abandon them, and the other nodes
// keep working. After the partition heals, all nodes form one mesh again.
func TestPartition(t *testing.T) {
	slow(t)
	w := newVirtualNetwork(t, 3)
	m := newMesh(t)
	for i := range 3 {
		args := []string{"--repo", "flows", "--insecure", "--bind", w.ip(i)}
		if i == 0 {
			args = append(args, "--new-mesh")
		} else {
			args = append(args, "--secret-file", filepath.Join(m.nodes[0].dir, "mesh-secret"))
		}
		n := m.addAt(w.ip(i), w.ns(i), args...)
		await(t, waitTimeout, func() string {
			if _, err := os.Stat(filepath.Join(n.dir, "mesh-secret")); err != nil {
				return err.Error()
			}
			return ""
		})
	}
	m.ready()
	for _, role := range []string{"a follower", "the leader"} {
		t.Run(role, func(t *testing.T) { m.partition(t, w, role) })
	}
	m.settle(waitTimeout)
	m.verify(false)
}

func (m *mesh) partition(t *testing.T, w *virtualNetwork, role string) {
	var run string
	var body effect
	var isolated *node
	for i := 0; ; i++ {
		if i == 50 {
			t.Fatalf("no run was assigned to %s", role)
		}
		leader := m.leader()
		token := fmt.Sprintf("%s%d", strings.ReplaceAll(role, " ", "-"), i)
		run = m.submit(m.nodes[i%3], "single", token, token)
		body = m.awaitStart(token)
		if isolated = m.nodeOfEffect(body); (isolated == leader) == (role == "the leader") {
			break
		}
		m.openGate(token)
		m.value(leader, run)
	}
	rest := m.others(isolated)
	isolatedIndex := 0
	for i, n := range m.nodes {
		if n == isolated {
			isolatedIndex = i
		}
	}
	m.hist.nemesis("cut", isolated)
	start := time.Now()
	w.setLinkState(isolatedIndex, "down")
	m.transport.CloseIdleConnections()
	outlived := make(chan bool, 1)
	abandoned := make(chan time.Duration, 1)
	go func() {
		_, _ = awaitResult(t.Context(), rest[0], m.workspace, run, waitTimeout)
		outlived <- alive(body.PID)
		abandoned <- time.Since(start)
	}()
	partitionRun := m.submit(rest[1], "single", "during-"+isolated.name+body.Token, "")
	t.Logf("partitioned: the other nodes accepted a submission after %s", time.Since(start).Round(time.Millisecond))
	m.value(rest[0], partitionRun)
	await(t, abandonAfter, func() string {
		if alive(body.PID) {
			return "the task on the isolated node is still running"
		}
		return ""
	})
	t.Logf("the task on the isolated node exited after %s", time.Since(start).Round(time.Millisecond))
	if <-outlived {
		t.Error("the task was still running when it was abandoned (I6)")
	}
	took := <-abandoned
	t.Logf("F6c: abandoned after %s", took.Round(time.Millisecond))
	if limit := abandonAfter + 2*time.Second; took > limit {
		t.Errorf("abandoned after %s, want at most %s", took, limit)
	}
	m.awaitAbandoned(rest[1], run, waitTimeout)
	m.hist.nemesis("heal", isolated)
	w.setLinkState(isolatedIndex, "up")
	m.transport.CloseIdleConnections()
	healed := time.Now()
	m.ready()
	t.Logf("the mesh converged %s after the partition healed", time.Since(healed).Round(time.Millisecond))
	m.value(isolated, m.submit(isolated, "single", "healed-"+body.Token, ""))
}
