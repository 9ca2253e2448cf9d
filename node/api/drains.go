package api

import (
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler"
)

// drainNode keeps new work away from a node or worker, or lets it take work again.
func (s *Server) drainNode(w http.ResponseWriter, r *http.Request) error {
	b, err := readBody(w, r)
	if err != nil {
		return err
	}
	request := &scheduler.DrainNode{Node: b.RequiredString("node", fields.PlainText, fields.MaxName)}
	b.Field("back", &request.Back)
	if err := b.Err(); err != nil {
		return err
	}
	if _, err := s.decideFor(w, r, request); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// namedRuns is how many runs a drain names.
const namedRuns = 5

// Drains describes what is drained, by name.
func Drains(v *state.View) map[string]apitype.Drain {
	all, why := map[string]apitype.Drain{}, scheduler.NewWhy(v)
	for row := range v.Drains() {
		busy := why.Busy(row.Name)
		d := apitype.Drain{At: row.At, By: row.By, Busy: len(busy)}
		for _, e := range busy {
			if len(d.Runs) < namedRuns && !slices.Contains(d.Runs, e.Run) {
				d.Runs = append(d.Runs, e.Run)
			}
		}
		all[row.Name] = d
	}
	for s := range v.Sessions() {
		if d, ok := all[s.NodeName]; ok {
			if w := v.Workspace(s.Workspace); w != nil {
				d.Project, d.Workspace = w.Project, w.Name
			}
			all[s.NodeName] = d
		}
	}
	return all
}
