package workflows

import (
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
)

func Modules(s *base.Service, w http.ResponseWriter, r *http.Request) (map[string]apitype.Module, error) {
	workspace := r.PathValue("workspace")
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	return newModulesDoc(snap.View, workspace), nil
}

func newModulesDoc(v *state.View, workspace string) map[string]apitype.Module {
	doc := map[string]apitype.Module{}
	for f := range v.Workflows(workspace) {
		if _, ok := doc[f.Module]; !ok {
			doc[f.Module] = apitype.Module{Workflows: map[string]apitype.ModuleWorkflow{}}
		}
		doc[f.Module].Workflows[f.Name] = apitype.ModuleWorkflow{ActiveRuns: []string{}}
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
