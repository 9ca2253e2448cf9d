package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// secured reports whether this node's clients need a token and use HTTPS, either to the node or to
// the proxy in front of it.
func (c Config) secured() bool {
	return !c.Insecure && (len(c.BehindProxy) > 0 || !IsLoopback(c.BindAddress()))
}

// insecure reports whether clients on other machines need no token.
func (c Config) insecure() bool { return c.Insecure && !IsLoopback(c.BindAddress()) }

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
	case c.TLSCert != "" && !c.secured():
		return errors.New("--tls-cert has no effect here: on loopback, and with --insecure, clients use plain HTTP")
	case len(c.BehindProxy) > 0 && c.Insecure:
		return errors.New("--behind-proxy and --insecure are mutually exclusive: the first requires clients to use tokens, and the second does not")
	}
	return nil
}

// URL returns the URL at which clients reach this node.
func (n *Node) URL() string {
	self, _ := n.gossip.Lookup(n.dir.Identity().NodeID)
	// secured may read a file, and every execution needs a URL.
	if n.checkHTTPS.Do(func() { n.hasHTTPS = n.cfg.secured() && len(n.cfg.BehindProxy) == 0 }); n.hasHTTPS {
		return "https://" + self.HTTPAddr
	}
	return "http://" + self.HTTPAddr
}

// runURL returns the URL of a run in the web UI.
func (n *Node) runURL(run, workspace string) string { return n.pageURL("run", run, workspace) }

// pageURL returns the URL of a page in the web UI.
func (n *Node) pageURL(page, id, workspace string) string {
	base := n.URL()
	if names := n.cfg.AllowHosts; len(n.cfg.BehindProxy) > 0 && len(names) > 0 {
		base = "https://" + names[0]
	}
	return base + "/#/" + page + "/" + url.PathEscape(id) + "?" + url.Values{"workspace": {workspace}}.Encode()
}

// firstTokenRequests returns the request that creates the first token of a mesh whose clients need
// one. It also displays the token, unless a new mesh's join instructions will include it.
func (n *Node) firstTokenRequests() []core.Request {
	token, err := keys.FirstToken(n.keys.Current())
	if err != nil || !n.cfg.secured() || n.store.View().TokenByHash(token.Hash()) != nil {
		return nil
	}
	if printsJoinInstructions := n.store.Index() == 0 && !IsLoopback(n.cfg.BindAddress()); !printsJoinInstructions && n.cfg.OnSecured != nil {
		n.cfg.OnSecured(n.URL(), token.Text())
	}
	return []core.Request{keys.FirstTokenRequest(token)}
}

// refuseInsecure warns that clients on other machines need no token. It stops the node if the mesh
// requires tokens, which is the case once the mesh has its first token.
func (n *Node) refuseInsecure(ctx context.Context) {
	n.log.Warn("because of --insecure, any machine that can reach the HTTP port can run any command as this node's user; to require tokens, stop all nodes and restart them without --insecure", "http", n.URL())
	for synced := false; !synced && clock.Sleep(ctx, 100*time.Millisecond); {
		_, err := n.router.LinearizableView(ctx) // brings the state up to date, even on a node that just joined
		synced = err == nil
		if token, err := keys.FirstToken(n.keys.Current()); err == nil && n.store.View().TokenByHash(token.Hash()) != nil {
			n.halt(errors.New("this mesh requires tokens, and --insecure would let any machine in without one: start the node without --insecure"))
			return
		}
	}
}

// hosts returns the names and addresses at which clients reach this node.
func (c Config) hosts() []string {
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

// clientListener returns the listener for the HTTP port, secured as configured.
func (n *Node) clientListener() (net.Listener, error) {
	if !n.cfg.secured() {
		return n.httpLn, nil
	}
	return n.keys.ClientListener(n.httpLn, n.cfg.BehindProxy, n.cfg.TLSCert, n.cfg.TLSKey, n.log)
}

// warnUndecryptableSecrets logs which secrets cannot be decrypted, because the mesh was restored
// without the old mesh's secret.
func (n *Node) warnUndecryptableSecrets() {
	var undecryptable []string
	view := n.store.View()
	for s := range view.AllSecrets() {
		if w := view.Workspace(s.Workspace); w != nil && !n.keys.Vault.CanOpen(s.Sealed) {
			undecryptable = append(undecryptable, w.Name+"/"+s.Name)
		}
	}
	if len(undecryptable) > 0 {
		n.log.Warn("secrets cannot be decrypted because they were encrypted with another mesh's secret: set them again, or restore the backup again and start all nodes with that secret",
			"secrets", undecryptable)
	}
}
