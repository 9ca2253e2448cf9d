package automation

import (
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// MaxDueTimes is the maximum number of due times returned per schedule.
const MaxDueTimes = 200

// DueTimes serves the due times of all schedules in the coming hours.
func DueTimes(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.DueTimesQuery) (*apitype.Upcoming, error) {
	workspace := params.WorkspaceID
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	now := snap.View.Time()
	doc := apitype.Upcoming{From: now, Until: now + params.Hours*runs.Hour, Schedules: map[string]apitype.DueTimes{}, Runs: map[string]apitype.DueTimes{}}
	explainer := schedules.NewScheduleExplainer(snap.View)
	for row := range snap.View.Schedules(workspace) {
		if due := dueUntil(snap.View, row, doc.Until); len(due.Times) > 0 && explainer.BlockedSchedule(row) == "" {
			doc.Schedules[row.Name] = due
		}
	}
	for e := range snap.View.Unfinished(workspace) {
		if e.Step == 1 && e.Attempt == 1 && !e.Due && e.ExecuteAfter < doc.Until {
			name := e.Module + "/" + e.Target
			doc.Runs[name] = InsertDueTime(doc.Runs[name], e.ExecuteAfter)
		}
	}
	return &doc, nil
}

// InsertDueTime returns d with a time added, keeping only the earliest MaxDueTimes.
func InsertDueTime(d apitype.DueTimes, at int64) apitype.DueTimes {
	i, _ := slices.BinarySearch(d.Times, at)
	if d.Times = slices.Insert(d.Times, i, at); len(d.Times) > MaxDueTimes {
		d.Times, d.More, d.Total = d.Times[:MaxDueTimes], true, max(d.Total, MaxDueTimes)+1
	}
	return d
}

func dueUntil(v *state.View, s *state.Schedule, until int64) (d apitype.DueTimes) {
	if !s.Active() || s.Due == 0 || s.Plan.Each != nil {
		return d
	}
	timetable, err := schedules.NewTimetable(v, s.Plan)
	if err != nil {
		return d // the schedule list reports the error
	}
	for at := s.Due; at > 0 && timetable.Covers(at) && at+s.Delay() < until; at = timetable.Next(at) {
		if len(d.Times) == MaxDueTimes {
			d.More = true
			break
		}
		d.Times = append(d.Times, at+s.Delay())
	}
	return d
}
