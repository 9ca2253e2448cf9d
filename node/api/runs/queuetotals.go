package runs

import (
	"cmp"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

func QueueTotals(s *base.Service, w http.ResponseWriter, r *http.Request, q *apitype.QueueTotalsQuery) (*apitype.QueueTotals, error) {
	snap, err := s.ReadWorkspace(w, r, q.WorkspaceID)
	if err != nil {
		return nil, err
	}
	return NewQueueTotals(snap.View, q.WorkspaceID), nil
}

func NewQueueTotals(v *state.View, workspace string) *apitype.QueueTotals {
	doc := &apitype.QueueTotals{Targets: map[string]apitype.QueueCounts{}, Queues: map[string]apitype.QueueCounts{}}
	for e := range v.Unfinished(workspace) {
		target := e.Module + "/" + e.Target
		doc.Total, doc.Targets[target] = countUnfinished(doc.Total, e), countUnfinished(doc.Targets[target], e)
		if e.Step != 1 {
			continue
		}
		if run := v.Run(e.Run); run != nil && run.Labels[query.QueueLabel] != "" {
			queue := run.Labels[query.QueueLabel]
			doc.Queues[queue] = countUnfinished(doc.Queues[queue], e)
		}
	}
	return doc
}

// countUnfinished returns c with an execution added.
func countUnfinished(c apitype.QueueCounts, e *state.Execution) apitype.QueueCounts {
	switch {
	case e.HasStarted():
		c.Running++
	case e.Queued():
		due := max(e.CreatedAt, e.ExecuteAfter)
		c.Queued, c.OldestAt = c.Queued+1, min(cmp.Or(c.OldestAt, due), due)
	case e.Due:
		c.Waiting++
	default:
		c.Scheduled++
	}
	return c
}
