package machines

import (
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// DrainNode stops or resumes the assignment of new work to a node or worker.
func DrainNode(s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.DrainNodeRequest) error {
	request := &membership.DrainNode{Node: req.Node, Back: req.Back}
	if _, err := s.DecideAsCaller(w, r, request); err != nil {
		return err
	}
	return s.WaitApplied(r.Context(), w) // the list of nodes is read from the local replica
}

// maxDrainRuns is the maximum number of runs listed for a drain.
const maxDrainRuns = 5

// Drains returns the drained nodes and workers by name.
func Drains(v *state.View) map[string]apitype.Drain {
	drains, explainer := map[string]apitype.Drain{}, why.NewExplainer(v)
	for row := range v.Drains() {
		busy := explainer.Busy(row.Name)
		d := apitype.Drain{At: row.At, By: row.By, Busy: len(busy), RunWorkspaces: map[string]string{}}
		for _, e := range busy {
			if len(d.Runs) < maxDrainRuns && !slices.Contains(d.Runs, e.Run) {
				d.Runs = append(d.Runs, e.Run)
				if w := v.Workspace(e.Workspace); w != nil {
					d.RunWorkspaces[e.Run] = w.Name
				}
			}
		}
		drains[row.Name] = d
	}
	for s := range v.Sessions() {
		if d, ok := drains[s.NodeName]; ok {
			if w := v.Workspace(s.Workspace); w != nil && (!s.IsSecondary() || d.Workspace == "") {
				d.Project, d.Workspace = w.Project, w.Name
			}
			drains[s.NodeName] = d
		}
	}
	return drains
}
