package runs

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

func Why(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.WhyQuery) (*apitype.Why, error) {
	workspace, run, step := params.WorkspaceID, params.RunID, params.Step
	doc := apitype.Why{Causes: []apitype.Cause{}}
	snap, err := s.ReadRuns(w, r, workspace, run)
	if e := base.AsError(err); err != nil && e.Code == apitype.CodeNoQuorum {
		// Fall back to the local replica, which is the best data available.
		doc.Causes = append(doc.Causes, apitype.Cause{Kind: "quorum", Sentence: "This node cannot reach a majority of the voting nodes, so it cannot determine whether new work has started. 'coflux nodes' shows which ones are missing."})
		q := r.URL.Query()
		q.Set("consistency", "stale")
		r.URL.RawQuery = q.Encode()
		snap, err = s.ReadRuns(w, r, workspace, run)
	}
	if err != nil {
		return nil, err
	}
	v, err := s.Archive.WithRelated(r.Context(), snap.View, run)
	if err != nil {
		return nil, err
	}
	visible, ok := FindVisibleRun(v, workspace, run)
	if !ok {
		return nil, RunNotFound(v, workspace, run)
	}
	e := visible.Latest(v, int(step))
	if e == nil {
		return nil, &apitype.Error{Code: core.CodeNotFound, Message: fmt.Sprintf("run %s has no step %d", run, step)}
	}
	explainer := why.NewExplainer(v)
	causes := explainer.Causes(e.ID(), v.Time())
	if doc.Over = query.Outcome(v, e.ID()) != nil; doc.Over {
		doc.Causes = []apitype.Cause{}
		if step == 1 {
			causes = explainer.RunStreamingCauses(run)
		}
	}
	var overload []apitype.Cause
	hasPressure := false
	if !doc.Over {
		overload, hasPressure = overloadCauses(r.Context(), s, v, e, causes)
	}
	for _, c := range causes {
		if hasPressure && c.Kind == why.CauseSlot {
			c.Advice = "" // more slots would not help
		}
		doc.Truncated = doc.Truncated || c.Truncated
		doc.Causes = append(doc.Causes, newCauseDoc(r.Context(), s, v, c))
	}
	doc.Causes = append(doc.Causes, blockedLoops(r.Context(), s, v, causes)...)
	doc.Causes = append(doc.Causes, overload...)
	return &doc, nil
}

// maxHolders is the maximum number of limit holders named in a message.
const maxHolders = 5

func newCauseDoc(ctx context.Context, s *base.Service, v *state.View, c why.Cause) apitype.Cause {
	doc := apitype.Cause{Kind: c.Kind, ExecutionID: c.Execution.ID().String(), Others: c.Others, Holders: c.Holders}
	msg := executionLabel(c.Execution)
	if c.Others > 0 && c.Truncated {
		msg += fmt.Sprintf(" (and at least %d more)", c.Others)
	} else if c.Others > 0 {
		msg += fmt.Sprintf(" (and %d more)", c.Others)
	}
	msg += " " + c.Reason + "."
	if c.MayHaveMoreAhead() {
		msg += fmt.Sprintf(" At least %d calls are ahead of it in the queue for a slot there.", c.Ahead)
	} else if c.Ahead > 0 {
		msg += fmt.Sprintf(" Its position in the queue for a slot there is %d.", c.Ahead+1)
	}
	if c.Advice != "" {
		msg += " " + c.Advice
	}
	if c.Order != "" {
		msg += " In the queue, " + c.Order + "."
	}
	if c.Kind == why.CauseQueued {
		msg += importErrors(ctx, s, c.Execution) + servingNote(s, v, c.Execution)
	}
	if len(c.Holders) > 0 {
		var names []string
		for _, h := range c.Holders[:min(len(c.Holders), maxHolders)] {
			id, _ := state.ParseExecutionID(h)
			if e := v.Execution(id); e != nil {
				names = append(names, executionLabel(e))
			}
		}
		if more := len(c.Holders) - len(names); more > 0 {
			names = append(names, fmt.Sprintf("%d more", more))
		}
		intro := " It is currently used by "
		if c.Kind == why.CauseSlot {
			intro = " Currently running there: "
		}
		msg += intro + strings.Join(names, ", ") + "."
	}
	if c.Deadlocked {
		msg += " Each of them is waiting for something that needs the same resource, so they are deadlocked: cancel a run, or allow more to run concurrently."
	}
	doc.Sentence = msg
	return doc
}

func executionLabel(e *state.Execution) string {
	return e.ID().StepID().String() + " " + e.Module + "/" + e.Target
}

// importErrors describes the nodes that cannot import an execution's module.
func importErrors(ctx context.Context, s *base.Service, e *state.Execution) (text string) {
	for _, n := range s.Nodes.List(ctx).Nodes {
		for _, m := range n.Modules {
			if m.Error != nil && (m.Name == e.Module || strings.HasPrefix(e.Module, m.Name+".")) {
				text += " " + n.Name + " cannot import " + m.Name + ": " + strings.TrimSuffix(*m.Error, ".") + "."
			}
		}
	}
	return text
}

// servingNote explains why deployed code waits in a workspace that has no agent, or returns "".
func servingNote(s *base.Service, v *state.View, e *state.Execution) string {
	w := v.Workspace(e.Workspace)
	for range v.SessionsByWorkspace(e.Workspace) {
		return ""
	}
	if w == nil || w.State != state.WorkspaceActive || e.Code == "" {
		return ""
	}
	hosts := s.Modules.CodeHosts(w, e.Code)
	switch {
	case len(hosts) == 0:
		return " No node serves workspace " + w.Name + ": " + query.ServeAdvice(w.Name) + "."
	case hosts[0].OnDemand:
		return " The workspace was idle, and its nodes are starting it."
	}
	return ""
}
