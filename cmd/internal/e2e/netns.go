package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// VirtualNetwork is a set of network namespaces, one per node, on a bridge.
type VirtualNetwork struct {
	T      *testing.T
	prefix string
	Subnet string
}

// IP runs the ip command.
func IP(args ...string) error {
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
		_ = IP("link", "del", name)
	}
}

// NewVirtualNetwork creates the namespaces, or skips the test if that is not possible. It then
// marks the test as parallel.
//
// A browser drops its requests whenever the machine gains or loses an address, which leaves its
// page empty. So a bridge gets its address while no other test is running and keeps it until the
// end, and no link gets an IPv6 address, which would appear later.
func NewVirtualNetwork(t *testing.T, nodes int) *VirtualNetwork {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	if _, err := exec.LookPath("ip"); err != nil {
		t.Skip("network namespaces need the ip command")
	}
	n := len(bridges) + 1
	vnet := &VirtualNetwork{T: t, prefix: fmt.Sprintf("cfx%d%c", os.Getpid()%100000, 'a'+n%26), Subnet: fmt.Sprintf("10.77.%d.", (os.Getpid()+n)%250)}
	bridges = append(bridges, vnet.prefix)
	t.Cleanup(func() {
		for i := range nodes {
			_ = IP("netns", "del", vnet.Namespace(i))
		}
	})
	steps := [][]string{
		{"link", "add", vnet.prefix, "type", "bridge"},
		{"link", "set", vnet.prefix, "addrgenmode", "none"},
		{"addr", "add", vnet.Subnet + "254/24", "dev", vnet.prefix},
		{"link", "set", vnet.prefix, "up"},
	}
	for i := range nodes {
		steps = append(steps,
			[]string{"netns", "add", vnet.Namespace(i)},
			[]string{"link", "add", vnet.Port(i), "type", "veth", "peer", "name", "eth0", "netns", vnet.Namespace(i)},
			[]string{"link", "set", vnet.Port(i), "addrgenmode", "none"},
			[]string{"link", "set", vnet.Port(i), "master", vnet.prefix, "up"},
			[]string{"-n", vnet.Namespace(i), "addr", "add", vnet.IP(i) + "/24", "dev", "eth0"},
			[]string{"-n", vnet.Namespace(i), "link", "set", "eth0", "up"},
			[]string{"-n", vnet.Namespace(i), "link", "set", "lo", "up"})
	}
	for _, s := range steps {
		if err := IP(s...); err != nil {
			t.Skipf("cannot create network namespaces here: %v", err)
		}
	}
	t.Parallel()
	return vnet
}

func (v *VirtualNetwork) Namespace(i int) string { return fmt.Sprintf("%sn%d", v.prefix, i) }

func (v *VirtualNetwork) Port(i int) string { return fmt.Sprintf("%sv%d", v.prefix, i) }

func (v *VirtualNetwork) IP(i int) string { return fmt.Sprintf("%s%d", v.Subnet, i+1) }
