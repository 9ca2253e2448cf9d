package node

import (
	"context"
	"net/http"

	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/node/storage/joined"
)

// Paths that a node serves on the peer port, in addition to those of its subpackages.
const (
	pathManifest    = "/v1/manifest/"   // GET a manifest by hash
	pathAudit       = "/v1/audit"       // POST a query of this node's audit log
	pathAuditCount  = "/v1/audit-count" // POST the same, for the number of its entries
	pathWorkers     = "/v1/workers"     // GET the reports of the workers attached to this node
	pathDiagnostics = "/v1/diagnostics" // GET this node's diagnostics
	pathSupport     = "/v1/support"     // GET this node's settings and recent log
	pathLogUsage    = "/v1/log-usage"   // GET the size of each run's logs on this node
	pathAlias       = "/v1/alias"       // POST a joined.Alias
	pathWake        = "/v1/wake"        // POST the ID of a secondary workspace, to start it
)

func (n *Node) routes() peers.Routes {
	apiHandler := n.api.Handler()
	return peers.Routes{
		"GET " + pathManifest + "{hash}": func(w http.ResponseWriter, r *http.Request) {
			content, ok := n.gossip.Manifest(r.PathValue("hash"))
			if !ok {
				http.NotFound(w, r)
				return
			}
			_, _ = w.Write(content)
		},
		"POST " + pathAudit:      peers.PostJSONHandler(func(_ context.Context, q audit.Query) (any, error) { return n.localAudit(q) }),
		"POST " + pathAuditCount: peers.PostJSONHandler(func(_ context.Context, q audit.Query) (any, error) { return n.audit.Count(q) }),
		"GET " + pathWorkers:     peers.GetJSONHandler(func(*http.Request) (any, error) { return n.workerReports.BySession(), nil }),
		"GET " + pathDiagnostics: peers.GetJSONHandler(func(r *http.Request) (any, error) { return n.localDiagnostics(r.Context()), nil }),
		"GET " + pathSupport:     peers.GetJSONHandler(func(r *http.Request) (any, error) { return n.localSupport(r.Context()), nil }),
		"POST " + pathAlias:      peers.PostJSONHandler(func(_ context.Context, a joined.Alias) (any, error) { return struct{}{}, n.pickles.Add(a) }),
		"POST " + pathWake:       peers.PostJSONHandler(n.serveWake),
		"GET " + pathLogUsage:    n.serveLogUsage,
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
