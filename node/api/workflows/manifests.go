package workflows

import (
	"encoding/json"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/values"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/storage/archive"
)

// maxWorkflowRuns is the maximum number of runs in the workflow document.
const maxWorkflowRuns = 50

// Manifests lists the registered workflows. Definitions are stored in the form in which they are
// served.
func Manifests(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	workspace := r.PathValue("workspace")
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return err
	}
	doc := map[string]map[string]json.RawMessage{}
	for f := range snap.View.Workflows(workspace) {
		if doc[f.Module] == nil {
			doc[f.Module] = map[string]json.RawMessage{}
		}
		doc[f.Module][f.Name] = f.Definition
	}
	base.WriteJSON(w, http.StatusOK, doc)
	return nil
}

func Workflow(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.Workflow, error) {
	workspace, module, target := r.PathValue("workspace"), r.PathValue("module"), r.PathValue("target")
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	archived, err := s.Archive.List(r.Context(), snap.View, archive.Query{Workspace: workspace, Module: module, Target: target, Limit: maxWorkflowRuns})
	if err != nil {
		return nil, err
	}
	doc := newWorkflowDoc(snap.View, workspace, module, target, archived)
	if doc.Configuration == nil && len(doc.Runs) == 0 {
		return nil, WorkflowNotFound(s, snap.View, workspace, module, target)
	}
	return &doc, nil
}

func newWorkflowDoc(v *state.View, workspace, module, target string, archived []archive.Run) apitype.Workflow {
	doc := apitype.Workflow{Runs: map[string]apitype.RunBrief{}}
	for run := range v.RunsByTarget(workspace, module, target, 0, "") {
		if len(doc.Runs) == maxWorkflowRuns {
			break
		}
		doc.Runs[run.ID] = apitype.RunBrief{ID: run.ID, CreatedAt: run.CreatedAt, CreatedBy: values.NewActor(v, run.CreatedBy)}
	}
	for _, run := range archived {
		if len(doc.Runs) == maxWorkflowRuns {
			break // with few exceptions, archived runs are older
		}
		doc.Runs[run.Run] = apitype.RunBrief{ID: run.Run, CreatedAt: run.CreatedAt}
	}
	if f, ok := definition.Lookup(v, workspace, module, target); ok {
		doc.Parameters, doc.Instruction = apitype.OrEmpty(f.Parameters), f.Instruction
		doc.Configuration = &apitype.Configuration{
			WaitFor:       apitype.OrEmpty(f.WaitFor),
			Cache:         f.Cache,
			Defer:         f.Defer,
			Delay:         f.Delay,
			Retries:       f.Retries,
			Recurrent:     f.Recurrent,
			Timeout:       f.Timeout,
			Requires:      apitype.NormalizeTags(f.Requires),
			Memo:          f.Memo,
			Durable:       f.Durable,
			Lease:         f.Lease,
			Priority:      f.Priority,
			CommonOptions: f.CommonOptions,
			Limits:        f.Limits,
		}
	}
	return doc
}
