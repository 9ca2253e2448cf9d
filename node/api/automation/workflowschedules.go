package automation

import (
	"cmp"
	"math"
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

const maxNextSchedules = 5

// WorkflowSchedules summarizes the schedules of a workflow. The response stays small even if there
// is a schedule for each customer.
func WorkflowSchedules(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.WorkflowSchedules, error) {
	workspace, module, target := r.PathValue("workspace"), r.PathValue("module"), r.PathValue("target")
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	type entry struct {
		row  *state.Schedule
		next int64
	}
	var entries []entry
	explainer := schedules.NewScheduleExplainer(snap.View)
	for row := range snap.View.Schedules(workspace) {
		if row.Removed || row.Plan.Each != nil || row.Plan.Module != module || row.Plan.Target != target {
			continue
		}
		e := entry{row, math.MaxInt64}
		if row.Active() && row.Due > 0 && explainer.BlockedSchedule(row) == "" {
			e.next = row.Due + row.Delay()
		}
		entries = append(entries, e)
	}
	slices.SortFunc(entries, func(a, b entry) int {
		return cmp.Or(cmp.Compare(a.next, b.next), cmp.Compare(a.row.Name, b.row.Name))
	})
	doc := &apitype.WorkflowSchedules{Count: len(entries), Next: []apitype.NamedSchedule{}}
	for _, e := range entries[:min(len(entries), maxNextSchedules)] {
		doc.Next = append(doc.Next, apitype.NamedSchedule{Name: e.row.Name, Schedule: NewScheduleDoc(snap.View, e.row, explainer)})
	}
	return doc, nil
}
