package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// Nodes are the nodes of the mesh.
type Nodes interface {
	// List shows them as this node sees them.
	List(ctx context.Context) apitype.Nodes
	// Standing tells how many more nodes the mesh may lose. It answers within a second or so, with or without a leader.
	Standing(ctx context.Context) apitype.Standing
	// Ready tells whether a leader is known and the replica has caught up; if not, why.
	Ready(ctx context.Context) (ready bool, reason string)
	// PassOn gives a request to another node, "" stands for the leader. An error says that it was not reached and that nothing was written.
	PassOn(w http.ResponseWriter, r *http.Request, node string) error
	// AuditLog reads the audit logs of all nodes, and names the nodes that do not answer.
	AuditLog(ctx context.Context, q audit.Query) (entries []audit.Entry, missing []string)
}

// nodes answers from what this node knows, without a quorum. Everybody sees the machines, but what a node says of its workspace is only for
// those who may see that workspace.
func (s *Server) nodes(w http.ResponseWriter, r *http.Request) (*apitype.Nodes, error) {
	sees, err := s.scope(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTime)
	defer cancel()
	doc := s.Nodes.List(ctx)
	doc.Nodes = apitype.OrEmpty(doc.Nodes)
	for i := range doc.Nodes {
		n := &doc.Nodes[i]
		n.Modules = apitype.OrEmpty(n.Modules)
		if n.Project != sees.project || !sees.by.Sees(n.Project, n.Workspace) {
			n.Hidden = n.Project != "" // otherwise it has said nothing
			n.Modules, n.Workspace, n.Provides = []apitype.NodeModule{}, "", nil
		}
	}
	for name, d := range doc.Drains {
		switch {
		case d.Project == sees.project && sees.by.Sees(d.Project, d.Workspace):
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
		hidden, err := s.hidden(r, id.Run)
		if err != nil {
			return nil, err
		}
		if hidden {
			return nil, notFound("execution", execution)
		}
	}
	return &apitype.Trace{Events: apitype.OrEmpty(s.Trace(execution))}, nil
}
