package config

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/hashicorp/go-hclog"
)

// localAddr is an IP address of this machine.
type localAddr struct {
	ip       net.IP
	bridge   bool // usually for containers or VMs; unreachable from other machines
	outbound bool // the source address for traffic to the internet
}

// advertiseAddress returns the address that this node advertises to other machines; "" means the
// listen address. If the node listens on all addresses, it advertises the source address toward its
// peers, or else the address that is most likely to be reachable.
func (c Config) advertiseAddress() (string, error) {
	bind := net.ParseIP(c.BindAddress())
	if c.Advertise != "" || bind == nil || !bind.IsUnspecified() {
		return c.Advertise, nil
	}
	dualStack := bind.To4() == nil // :: also accepts IPv4
	if ip, _ := c.peerSourceIP(); ip != nil && (dualStack || ip.To4() != nil) {
		return ip.String(), nil
	}
	if ip := preferredIP(localAddrs(), dualStack); ip != nil {
		return ip.String(), nil
	}
	return "", errors.New("this machine has no address that other machines can reach, so --bind " + c.BindAddress() + " is not enough: specify the address with --advertise, or restart the node when the network is up")
}

// nameTimeout is how long a starting node waits for DNS. A container may start before its name exists.
const nameTimeout = time.Minute

// AwaitNames waits until the names that the node needs in order to start can be resolved, at most for
// nameTimeout. Starting the node then reports the error.
func AwaitNames(ctx context.Context, c Config, log hclog.Logger) {
	awaitNames(ctx, log, func() error {
		_, err := c.resolveBindAddress()
		if err == nil && c.Advertise != "" {
			_, err = net.DefaultResolver.LookupHost(ctx, c.Advertise)
		}
		return err
	})
}

func awaitNames(ctx context.Context, log hclog.Logger, resolve func() error) {
	for start, warned := time.Now(), false; time.Since(start) < nameTimeout; warned = true {
		err := resolve()
		if _, isName := errors.AsType[*net.DNSError](err); !isName {
			return
		}
		if !warned {
			log.Warn("cannot resolve a name in --advertise or --join yet; retrying", "for", nameTimeout, "error", err)
		}
		if !clock.Sleep(ctx, time.Second) {
			return
		}
	}
}

// localAddrs returns this machine's global unicast addresses on interfaces that are up.
func localAddrs() (all []localAddr) {
	interfaces, _ := net.Interfaces()       // on error, the user must specify the address
	outbound4, _ := sourceIP("192.0.2.1:9") // addresses reserved for documentation
	outbound6, _ := sourceIP("[2001:db8::1]:9")
	for _, i := range interfaces {
		addresses, _ := i.Addrs()
		_, err := os.Stat(filepath.Join("/sys/class/net", i.Name, "bridge"))
		for _, a := range addresses {
			if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() && i.Flags&net.FlagUp != 0 {
				all = append(all, localAddr{ip: n.IP, bridge: err == nil, outbound: n.IP.Equal(outbound4) || n.IP.Equal(outbound6)})
			}
		}
	}
	return all
}

// sourceIP returns this machine's source address for traffic to the given address. Connecting a UDP
// socket sends nothing; it only consults the routing table.
func sourceIP(to string) (net.IP, error) {
	conn, err := net.Dial("udp", to)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).IP, nil
}

// sourceIPForPeers returns this machine's source address toward the first peer on another machine,
// or nil if all peers are on this one.
func sourceIPForPeers(peers []string, source func(to string) (net.IP, error), addrs func() []localAddr) (_ net.IP, lastErr error) {
	includesSelf := false
	for _, peer := range peers {
		host, _, err := net.SplitHostPort(peer)
		if err != nil || IsLoopback(host) {
			continue
		}
		ip, err := source(peer)
		switch {
		case err != nil:
			lastErr = err
		case ip.IsLoopback(): // Debian maps a machine's own name to 127.0.1.1
			includesSelf = true
		default:
			return ip, nil
		}
	}
	if !includesSelf {
		return nil, lastErr
	}
	if ip := preferredIP(addrs(), false); ip != nil {
		return ip, nil
	}
	return nil, cmp.Or(lastErr, errors.New("this machine has only a loopback address"))
}

// preferredIP returns the address at which the other machines of a mesh are most likely to reach
// this one, or nil if there is none. It prefers IPv4 to IPv6, and then a private network to the
// internet, because a private network has no firewall between the machines.
func preferredIP(all []localAddr, allowIPv6 bool) net.IP {
	all = slices.DeleteFunc(slices.Clone(all), func(a localAddr) bool { return a.bridge && !a.outbound || !allowIPv6 && a.ip.To4() == nil })
	rank := func(a localAddr) (n int) {
		for i, penalty := range []bool{!a.outbound, !a.ip.IsPrivate(), a.ip.To4() == nil} {
			if penalty {
				n |= 1 << i
			}
		}
		return n
	}
	slices.SortStableFunc(all, func(a, b localAddr) int { return cmp.Compare(rank(a), rank(b)) })
	if len(all) == 0 {
		return nil
	}
	return all[0].ip
}
