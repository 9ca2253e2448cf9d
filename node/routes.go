package node

import (
	"net/http"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
)

const pathWake = "/v1/wake" // POST the ID of a secondary workspace, to start it

// routes returns what a node serves on the peer port, in addition to the routes of its subpackages.
func (n *Node) routes() peers.Routes {
	apiHandler := n.api.Handler()
	return peers.Routes{
		"POST " + pathWake: peers.PostJSONHandler(n.serveWake),
		// Client requests forwarded by another node, which has already checked their Host header.
		"/": func(w http.ResponseWriter, r *http.Request) {
			if !base.HasForwardedHeader(r) {
				http.NotFound(w, r)
				return
			}
			r.Host = "localhost"
			apiHandler.ServeHTTP(w, base.MarkForwarded(r))
		},
	}
}
