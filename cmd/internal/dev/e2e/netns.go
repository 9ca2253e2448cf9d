package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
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

// networks counts the virtual networks of this test program.
var networks int

// NewVirtualNetwork creates the namespaces, which end with the sandbox, or skips the test if that is
// not possible. Only then does it mark the test as parallel, because a browser drops its requests
// whenever an address appears. For the same reason, no link gets an IPv6 address.
func NewVirtualNetwork(t *testing.T, nodes int) *VirtualNetwork {
	t.Helper()
	sandbox.RequireRoot(t)
	networks++
	vnet := &VirtualNetwork{T: t, prefix: fmt.Sprintf("cfx%d", networks), Subnet: fmt.Sprintf("10.77.%d.", networks)}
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
