package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// Nodes provides access to the nodes of the mesh.
type Nodes interface {
	// List returns this node's view of all nodes.
	List(ctx context.Context) apitype.Nodes
	// FaultTolerance returns how many more node failures the mesh can tolerate. It
	// returns within about a second, with or without a leader.
	FaultTolerance(ctx context.Context) apitype.Standing
	// Ready reports whether a leader is known and the replica has caught up, and if not, why.
	Ready(ctx context.Context) (ready bool, reason string)
	// Forward forwards a request to another node, or to the leader if node is "". An error means
	// that the node was not reached and nothing was written.
	Forward(w http.ResponseWriter, r *http.Request, node string) error
	// AuditLog reads the audit logs of all nodes, and also returns the names of the nodes that did
	// not respond.
	AuditLog(ctx context.Context, q audit.Query) (entries []audit.Entry, missing []string)
	// AuditCount counts the matching entries of all nodes. ok is false if one of them cannot.
	AuditCount(ctx context.Context, q audit.Query) (total int, ok bool)
	// Diagnostics and Support query all nodes, and need no quorum.
	Diagnostics(ctx context.Context) []apitype.NodeDiagnostics
	Support(ctx context.Context) []apitype.NodeSupport
}

// nodes serves this node's local view, without a quorum. Every caller sees the machines, but a
// node's workspace details are shown only to callers with access to that workspace.
func (s *Server) nodes(w http.ResponseWriter, r *http.Request) (*apitype.Nodes, error) {
	access, err := s.scope(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	doc := s.Nodes.List(ctx)
	doc.Nodes = apitype.OrEmpty(doc.Nodes)
	for i := range doc.Nodes {
		n := &doc.Nodes[i]
		n.Modules = apitype.OrEmpty(n.Modules)
		if n.Project != access.project || !access.principal.CanAccess(n.Project, n.Workspace) {
			n.Hidden = n.Project != "" // otherwise the node has reported nothing
			n.Modules, n.Importing, n.Workspace, n.Provides = []apitype.NodeModule{}, nil, "", nil
			for j := range n.Stalls {
				n.Stalls[j].RunID = ""
			}
		}
	}
	doc.Workers = slices.DeleteFunc(doc.Workers, func(n apitype.Node) bool {
		return n.Project != access.project || !access.principal.CanAccess(n.Project, n.Workspace)
	})
	for name, d := range doc.Drains {
		switch {
		case d.Project == access.project && access.principal.CanAccess(d.Project, d.Workspace):
		case slices.ContainsFunc(doc.Nodes, func(n apitype.Node) bool { return n.Name == name }):
			d.Runs = nil
			doc.Drains[name] = d
		default: // a worker
			delete(doc.Drains, name)
		}
	}
	return &doc, nil
}

func (s *Server) trace(w http.ResponseWriter, r *http.Request, params *apitype.TraceQuery) (*apitype.Trace, error) {
	execution := params.Execution
	if id, ok := state.ParseExecutionID(execution); ok {
		hidden, err := s.isRunHidden(r, id.Run)
		if err != nil {
			return nil, err
		}
		if hidden {
			return nil, notFound("execution", execution)
		}
	}
	return &apitype.Trace{Events: apitype.OrEmpty(s.Trace(execution))}, nil
}
