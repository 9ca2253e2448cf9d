// Package overview collects what the nodes and workers of a mesh report about themselves, for the
// HTTP API: their roles, load, readiness, diagnostics and audit logs.
package overview

import (
	"context"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/node/mesh/members"
	"github.com/coflux-mesh/coflux/node/mesh/peers"
	"github.com/coflux-mesh/coflux/node/storage/disk"
	"github.com/coflux-mesh/coflux/node/storage/retention"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/node/worker"
	"github.com/hashicorp/go-hclog"
)

// Nodes implements base.Nodes.
type Nodes struct {
	Config     *config.Config
	Store      *state.Store
	Gossip     *gossip.Gossip
	Host       *consensus.Host
	Coord      *leader.Coordinator
	Members    *members.Table
	Peers      *peers.Client
	Router     *peers.Router
	Health     *members.FaultTolerance
	VoterDisks *members.Disks
	Log        hclog.Logger

	// The remaining fields provide what this node reports about itself.
	Disk          *disk.Disk
	Audit         *audit.Log
	WorkerReports *worker.Reports
	Modules       *modules.Modules
	Load          func() wire.Load
	// Retention returns nil unless this node is the leader.
	Retention func() *retention.Manager
}

// Paths at which nodes ask each other for their reports.
const (
	pathAudit       = "/v1/audit"       // POST a query of this node's audit log
	pathAuditCount  = "/v1/audit-count" // POST the same, for the number of its entries
	pathWorkers     = "/v1/workers"     // GET the reports of the workers attached to this node
	pathDiagnostics = "/v1/diagnostics" // GET this node's diagnostics
	pathSupport     = "/v1/support"     // GET this node's settings and recent log
)

// Routes returns the routes that serve this node's reports to other nodes.
func (n *Nodes) Routes() peers.Routes {
	return peers.Routes{
		"POST " + pathAudit: peers.PostJSONHandler(func(_ context.Context, q audit.Query) (any, error) {
			return n.localAudit(q)
		}),
		"POST " + pathAuditCount: peers.PostJSONHandler(func(_ context.Context, q audit.Query) (any, error) {
			return n.Audit.Count(q)
		}),
		"GET " + pathWorkers: peers.GetJSONHandler(func(*http.Request) (any, error) {
			return n.WorkerReports.BySession(), nil
		}),
		"GET " + pathDiagnostics: peers.GetJSONHandler(func(r *http.Request) (any, error) {
			return n.localDiagnostics(r.Context()), nil
		}),
		"GET " + pathSupport: peers.GetJSONHandler(func(r *http.Request) (any, error) {
			return n.localSupport(r.Context()), nil
		}),
	}
}
