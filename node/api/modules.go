package api

import (
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// moduleDoc is an entry of the modules document: a module's registered workflows by name.
type moduleDoc struct {
	Workflows map[string]moduleWorkflowDoc `json:"workflows"`
}

// moduleWorkflowDoc lists the runs of a workflow whose root step has no outcome yet, ordered by id.
type moduleWorkflowDoc struct {
	ActiveRuns []string `json:"activeRuns"`
}

func (s *Server) modules(w http.ResponseWriter, r *http.Request) (map[string]moduleDoc, error) {
	workspace := r.PathValue("workspace")
	snap, err := s.readWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	return newModulesDoc(snap.View, workspace), nil
}

func newModulesDoc(v *state.View, workspace string) map[string]moduleDoc {
	doc := map[string]moduleDoc{}
	for f := range v.Workflows(workspace) {
		if _, ok := doc[f.Module]; !ok {
			doc[f.Module] = moduleDoc{Workflows: map[string]moduleWorkflowDoc{}}
		}
		doc[f.Module].Workflows[f.Name] = moduleWorkflowDoc{ActiveRuns: []string{}}
	}
	for e := range v.Unfinished(workspace) {
		workflow, ok := doc[e.Module].Workflows[e.Target]
		if ok && e.Step == 1 && e.Type == state.TypeWorkflow {
			workflow.ActiveRuns = append(workflow.ActiveRuns, e.Run)
			doc[e.Module].Workflows[e.Target] = workflow
		}
	}
	return doc
}
