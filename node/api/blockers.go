package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

func (s *Server) why(w http.ResponseWriter, r *http.Request, params *apitype.WhyQuery) (*apitype.Why, error) {
	workspace, run, step := params.WorkspaceID, params.RunID, params.Step
	doc := apitype.Why{Causes: []apitype.Cause{}}
	reading, err := s.readRuns(w, r, workspace, run)
	if e := asError(err); err != nil && e.Code == apitype.CodeNoQuorum {
		// Fall back to the local replica, which is the best data available.
		doc.Causes = append(doc.Causes, apitype.Cause{Kind: "quorum", Sentence: "No majority of the voting nodes can be reached from this node, so it knows of nothing that starts. 'coflux nodes' shows which ones are missing."})
		q := r.URL.Query()
		q.Set("consistency", "stale")
		r.URL.RawQuery = q.Encode()
		reading, err = s.readRuns(w, r, workspace, run)
	}
	if err != nil {
		return nil, err
	}
	v, err := s.Archive.Beside(r.Context(), reading.View, run)
	if err != nil {
		return nil, err
	}
	seen, ok := findVisibleRun(v, workspace, run)
	if !ok {
		return nil, runNotFound(v, workspace, run)
	}
	e := seen.latest(v, int(step))
	if e == nil {
		return nil, &apitype.Error{Code: scheduler.CodeNotFound, Message: fmt.Sprintf("run %s has no step %d", run, step)}
	}
	y := scheduler.NewWhy(v)
	causes := y.Of(e.ID(), v.Time())
	if doc.Over = scheduler.Outcome(v, e.ID()) != nil; doc.Over {
		doc.Causes = []apitype.Cause{}
		if step == 1 {
			causes = y.Writing(run)
		}
	}
	for _, c := range causes {
		doc.Causes = append(doc.Causes, s.newCauseDoc(r.Context(), v, c))
	}
	return &doc, nil
}

// maxHolders is the maximum number of limit holders named in a message.
const maxHolders = 5

func (s *Server) newCauseDoc(ctx context.Context, v *state.View, c scheduler.Cause) apitype.Cause {
	doc := apitype.Cause{Kind: c.Kind, ExecutionID: c.Execution.ID().String(), Others: c.Others, Holders: c.Holders}
	text := executionLabel(c.Execution)
	if c.Others > 0 {
		text += fmt.Sprintf(" (like %d more)", c.Others)
	}
	text += " " + c.Reason + "."
	if c.Ahead > 0 {
		text += fmt.Sprintf(" Its place among all that waits for a slot there is %d.", c.Ahead+1)
	}
	if c.Kind == scheduler.CauseQueued {
		text += s.importErrors(ctx, c.Execution)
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
		now := " Now it is used by "
		if c.Kind == scheduler.CauseSlot {
			now = " These run there now: "
		}
		text += now + strings.Join(names, ", ") + "."
	}
	if c.Forever {
		text += " Each of them waits for something that needs the same, so none ever goes on: cancel a run, or allow more at once."
	}
	doc.Sentence = text
	return doc
}

func executionLabel(e *state.Execution) string {
	return e.ID().StepID().String() + " " + e.Module + "/" + e.Target
}

// importErrors describes the nodes that cannot import an execution's module.
func (s *Server) importErrors(ctx context.Context, e *state.Execution) (text string) {
	for _, n := range s.Nodes.List(ctx).Nodes {
		for _, m := range n.Modules {
			if m.Error != nil && (m.Name == e.Module || strings.HasPrefix(e.Module, m.Name+".")) {
				text += " " + n.Name + " cannot import " + m.Name + ": " + strings.TrimSuffix(*m.Error, ".") + "."
			}
		}
	}
	return text
}
