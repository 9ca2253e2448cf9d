package node

import (
	"context"
	"errors"
	"net"
	"net/url"

	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/mesh/keys"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// URL returns the URL at which clients reach this node.
func (n *Node) URL() string {
	self, _ := n.gossip.Lookup(n.dir.Identity().NodeID)
	// Secured may read a file, and every execution needs a URL.
	n.checkHTTPS.Do(func() { n.hasHTTPS = n.cfg.Secured() && len(n.cfg.BehindProxy) == 0 })
	if n.hasHTTPS {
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
	if err != nil || !n.cfg.Secured() || n.store.View().TokenByHash(token.Hash()) != nil {
		return nil
	}
	printsJoinInstructions := n.store.Index() == 0 && !config.IsLoopback(n.cfg.BindAddress())
	if !printsJoinInstructions && n.cfg.OnSecured != nil {
		n.cfg.OnSecured(n.URL(), token.Text())
	}
	return []core.Request{keys.FirstTokenRequest(token)}
}

// refuseInsecure warns that clients on other machines need no token. It stops the node if the mesh
// requires tokens.
func (n *Node) refuseInsecure(ctx context.Context) {
	n.log.Warn("because of --insecure, any machine that can reach the HTTP port can run any command as this node's user; to require tokens, stop all nodes and restart them without --insecure", "http", n.URL())
	if n.keys.MeshRequiresTokens(ctx, n.router) {
		n.halt(errors.New("this mesh requires tokens, and --insecure would let any machine in without one: start the node without --insecure"))
	}
}

// clientListener returns the listener for the HTTP port, secured as configured.
func (n *Node) clientListener() (net.Listener, error) {
	if !n.cfg.Secured() {
		return n.httpLn, nil
	}
	return n.keys.ClientListener(n.httpLn, n.cfg.BehindProxy, n.cfg.TLSCert, n.cfg.TLSKey, n.log)
}
