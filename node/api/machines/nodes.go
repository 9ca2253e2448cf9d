package machines

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Nodes serves this node's local view, without a quorum. Every caller sees the machines, but a
// node's workspace details are shown only to callers with access to that workspace.
func Nodes(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.Nodes, error) {
	access, err := s.Scope(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), base.ReadTimeout)
	defer cancel()
	doc := s.Nodes.List(ctx)
	doc.Nodes = apitype.OrEmpty(doc.Nodes)
	for i := range doc.Nodes {
		n := &doc.Nodes[i]
		n.Modules = apitype.OrEmpty(n.Modules)
		n.SecondaryWorkspaces = slices.DeleteFunc(slices.Clone(n.SecondaryWorkspaces), func(pattern string) bool {
			isCovered := func(own string) bool { return query.CoversPattern(pattern, own) }
			overlaps := access.Principal.CanAccess(n.Project, pattern) ||
				slices.ContainsFunc(access.Principal.Workspaces, isCovered)
			return n.Project != access.Project || !overlaps
		})
		if n.Project != access.Project || !access.Principal.CanAccess(n.Project, n.Workspace) {
			n.Hidden = n.Project != "" // otherwise the node has reported nothing
			n.Modules, n.Importing, n.Workspace, n.Provides = []apitype.NodeModule{}, nil, "", nil
			for j := range n.Stalls {
				n.Stalls[j].RunID = ""
			}
		}
	}
	doc.Workers = slices.DeleteFunc(doc.Workers, func(n apitype.Node) bool {
		return n.Project != access.Project || !access.Principal.CanAccess(n.Project, n.Workspace)
	})
	for name, d := range doc.Drains {
		d.Runs = slices.DeleteFunc(slices.Clone(d.Runs), func(run string) bool { // a node may serve several workspaces
			return !access.Principal.CanAccess(d.Project, cmp.Or(d.RunWorkspaces[run], d.Workspace))
		})
		doc.Drains[name] = d
		switch {
		case d.Project == access.Project && access.Principal.CanAccess(d.Project, d.Workspace):
		case slices.ContainsFunc(doc.Nodes, func(n apitype.Node) bool { return n.Name == name }):
			d.Runs = nil
			doc.Drains[name] = d
		default: // a worker
			delete(doc.Drains, name)
		}
	}
	return &doc, nil
}

func Trace(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.TraceQuery) (*apitype.Trace, error) {
	execution := params.Execution
	if id, ok := state.ParseExecutionID(execution); ok {
		hidden, err := runs.IsRunHidden(s, r, id.Run)
		if err != nil {
			return nil, err
		}
		if hidden {
			return nil, base.NotFound("execution", execution)
		}
	}
	return &apitype.Trace{Events: apitype.OrEmpty(s.Trace(execution))}, nil
}
