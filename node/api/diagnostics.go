package api

import (
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

// diagnostics serves the diagnostics of the nodes and the list of stuck runs. Only the stuck runs
// require a quorum; they are omitted if there is none.
func (s *Server) diagnostics(w http.ResponseWriter, r *http.Request) (*apitype.Diagnostics, error) {
	access, err := s.scope(r)
	if err != nil {
		return nil, err
	}
	doc := &apitype.Diagnostics{Nodes: apitype.OrEmpty(s.Nodes.Diagnostics(r.Context())), Stuck: []apitype.StuckRun{}}
	if ready, _ := s.Nodes.Ready(r.Context()); !ready {
		return doc, nil
	}
	snap, err := s.read(w, r)
	if err != nil {
		return nil, err
	}
	visible := workspacesDoc(snap.View, access)
	for _, c := range scheduler.NewWhy(snap.View).Stuck(max(snap.View.Time(), time.Now().UnixMilli()), func(id string) bool { _, ok := visible[id]; return ok }) {
		e := c.Execution
		doc.Stuck = append(doc.Stuck, apitype.StuckRun{Workspace: visible[e.Workspace].Name, RunID: e.Run, Since: max(e.CreatedAt, e.ExecuteAfter),
			Reason: e.Module + "/" + e.Target + " " + c.Reason})
	}
	return doc, nil
}

func (s *Server) support(_ http.ResponseWriter, r *http.Request) (*apitype.Support, error) {
	return &apitype.Support{Nodes: apitype.OrEmpty(s.Nodes.Support(r.Context()))}, nil
}
