package runs

import (
	"iter"
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

func Queue(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.QueueQuery) (map[string]apitype.Queued, error) {
	workspace := r.PathValue("workspace")
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	executions := snap.View.Unfinished(workspace)
	if params.Running == 1 {
		executions = assignedExecutions(snap.View, workspace)
	}
	doc, omitted := newQueueDoc(snap.View, workspace, executions, int(params.Limit))
	if omitted > 0 {
		w.Header().Set("Coflux-Left-Off", base.Decimal(omitted))
	}
	return doc, nil
}

// assignedExecutions walks the running executions of a workspace without reading its backlog.
func assignedExecutions(v *state.View, workspace string) iter.Seq[*state.Execution] {
	return func(yield func(*state.Execution) bool) {
		for session := range v.Sessions() {
			for e := range v.Assigned(session.ID) {
				if e.Workspace == workspace && !yield(e) {
					return
				}
			}
		}
	}
}

func newQueueDoc(v *state.View, workspace string, executions iter.Seq[*state.Execution], limit int) (doc map[string]apitype.Queued, omitted int) {
	doc = map[string]apitype.Queued{}
	reasons := NewReasons(v)
	for e := range executions {
		if len(doc) == limit {
			omitted++
			continue
		}
		id := e.ID()
		entry := apitype.Queued{Module: e.Module, Target: e.Target, RunID: e.Run, StepID: id.StepID().String(), StepNumber: e.Step,
			Attempt: e.Attempt, ExecuteAfter: base.TimeOrNil(e.ExecuteAfter), CreatedAt: e.CreatedAt,
			AssignedAt: base.TimeOrNil(e.AssignedAt), Node: nodeName(v, e.Node), Dependencies: []string{},
			Reason: apitype.OrNil(reasons.forExecution(e)), Order: reasons.explainer.Order(e)}
		if entry.Reason == nil && e.Queued() {
			if l := reasons.explainer.RootLimit(e); l != nil && l.FullSince > 0 {
				entry.Reason = new("its nodes are full of waiting workflows (see 'coflux nodes')")
			}
		}
		required := state.Tags{}
		for _, r := range state.ParseRequires(e.Requires) {
			required[r.Name] = r.Values
		}
		entry.Requires = RequiredTags(v, required)
		for _, awaited := range query.WaitsFor(v, e) {
			if awaited.Kind == state.KindExecution {
				entry.Dependencies = append(entry.Dependencies, awaited.ID)
			} else if isUnanswered(v, e, awaited.ID) {
				entry.Inputs = append(entry.Inputs, awaited.ID)
			}
		}
		for d := range v.Dependencies(id) {
			if awaited, ok := state.ParseExecutionID(d.On); !ok && isUnanswered(v, e, d.On) {
				entry.Inputs = append(entry.Inputs, d.On)
			} else if ok && query.Outcome(v, awaited) == nil {
				entry.Dependencies = append(entry.Dependencies, d.On)
			}
		}
		for in := range v.EventWaitsByStep(id.StepID(), workspace) {
			entry.Events = append(entry.Events, in.Event.Key)
		}
		slices.Sort(entry.Inputs)
		entry.Inputs = slices.Compact(entry.Inputs)
		doc[id.String()] = entry
	}
	return doc, omitted
}

// isUnanswered reports whether id identifies a question that has no response.
func isUnanswered(v *state.View, e *state.Execution, id string) bool {
	in := query.VisibleInput(v, e.Workspace, id)
	return in != nil && in.Event == nil && in.Response == nil
}
