package node

import (
	"context"
	"net/http"

	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
)

// The paths that a node serves to the others on the peer port, beside those of the packages below.
const (
	pathManifest = "/v1/manifest/" // GET a manifest by hash
	pathAudit    = "/v1/audit"     // POST a query of this node's audit log
)

func (n *Node) routes() peers.Routes {
	clients := n.api.Handler()
	return peers.Routes{
		"GET " + pathManifest + "{hash}": func(w http.ResponseWriter, r *http.Request) {
			content, ok := n.gossip.Manifest(r.PathValue("hash"))
			if !ok {
				http.NotFound(w, r)
				return
			}
			_, _ = w.Write(content)
		},
		"POST " + pathAudit: peers.Answer(func(_ context.Context, q audit.Query) (any, error) { return n.localAudit(q) }),
		// Requests of clients that another node has passed on, which has looked at their host.
		"/": func(w http.ResponseWriter, r *http.Request) {
			if !api.PassedOn(r) {
				http.NotFound(w, r)
				return
			}
			r.Host = "localhost"
			clients.ServeHTTP(w, api.Forwarded(r))
		},
	}
}
