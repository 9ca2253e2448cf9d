package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
)

// Secured reports whether this node's clients need a token and use HTTPS, either to the node or to
// the proxy in front of it.
func (c Config) Secured() bool {
	return !c.Insecure && (len(c.BehindProxy) > 0 || !IsLoopback(c.BindAddress()))
}

// IsInsecure reports whether clients on other machines need no token.
func (c Config) IsInsecure() bool { return c.Insecure && !IsLoopback(c.BindAddress()) }

// checkAccess returns an error if the settings of the HTTP port are invalid.
func (c Config) checkAccess() error {
	for _, p := range c.BehindProxy {
		if _, err := netip.ParseAddr(p); err != nil {
			return fmt.Errorf("--behind-proxy %q is not a valid IP address: use the address that the proxy connects to this node from, for example 10.0.0.5", p)
		}
	}
	switch {
	case (c.TLSCert == "") != (c.TLSKey == ""):
		return errors.New("--tls-cert and --tls-key must be used together: pass both files, or neither to use the mesh's certificate")
	case c.TLSCert != "" && !c.Secured():
		return errors.New("--tls-cert has no effect here: on loopback, and with --insecure, clients use plain HTTP")
	case len(c.BehindProxy) > 0 && c.Insecure:
		return errors.New("--behind-proxy and --insecure are mutually exclusive: the first requires clients to use tokens, and the second does not")
	}
	return nil
}

// Hosts returns the names and addresses at which clients reach this node.
func (c Config) Hosts() []string {
	hosts := append([]string{"localhost", "127.0.0.1", "::1", c.Name, c.BindAddress(), c.Advertise}, c.AllowHosts...)
	if ip := net.ParseIP(c.BindAddress()); ip != nil && ip.IsUnspecified() {
		addrs, _ := net.InterfaceAddrs() // on error, clients that verify names must use the node's name
		for _, a := range addrs {
			if a, ok := a.(*net.IPNet); ok {
				hosts = append(hosts, a.IP.String())
			}
		}
	}
	slices.Sort(hosts)
	return slices.DeleteFunc(slices.Compact(hosts), func(h string) bool { return h == "" })
}
