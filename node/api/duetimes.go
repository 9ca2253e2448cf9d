package api

import (
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

// maxDueTimes is the maximum number of due times returned per schedule.
const maxDueTimes = 200

// upcomingDoc lists the scheduled and delayed runs that are due before a given time. Times are in
// milliseconds.
type upcomingDoc struct {
	From      int64               `json:"from"`
	Until     int64               `json:"until"`
	Schedules map[string]dueTimes `json:"schedules"` // by name; omits those paused or not due in this period
	Runs      map[string]dueTimes `json:"runs"`      // runs submitted for a later time, by module/name
}

type dueTimes struct {
	Times []int64 `json:"times"`
	More  bool    `json:"more,omitempty"` // more times are due before the end of the period
}

// dueTimes serves the due times of all schedules in the coming hours.
func (s *Server) dueTimes(w http.ResponseWriter, r *http.Request, params *apitype.DueTimesQuery) (*upcomingDoc, error) {
	workspace := params.WorkspaceID
	snap, err := s.readWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	now := snap.View.Time()
	doc := upcomingDoc{From: now, Until: now + params.Hours*hour, Schedules: map[string]dueTimes{}, Runs: map[string]dueTimes{}}
	for row := range snap.View.Schedules(workspace) {
		if due := dueUntil(snap.View, row, doc.Until); len(due.Times) > 0 {
			doc.Schedules[row.Name] = due
		}
	}
	for e := range snap.View.Unfinished(workspace) {
		if e.Step == 1 && e.Attempt == 1 && !e.Due && e.ExecuteAfter < doc.Until {
			name := e.Module + "/" + e.Target
			doc.Runs[name] = doc.Runs[name].insert(e.ExecuteAfter)
		}
	}
	return &doc, nil
}

// insert returns d with a time added, keeping only the earliest maxDueTimes.
func (d dueTimes) insert(at int64) dueTimes {
	i, _ := slices.BinarySearch(d.Times, at)
	if d.Times = slices.Insert(d.Times, i, at); len(d.Times) > maxDueTimes {
		d.Times, d.More = d.Times[:maxDueTimes], true
	}
	return d
}

func dueUntil(v *state.View, s *state.Schedule, until int64) (d dueTimes) {
	if !s.Active() || s.Due == 0 || s.Plan.Each != nil {
		return d
	}
	timetable, err := scheduler.NewTimetable(v, s.Plan)
	if err != nil {
		return d // the schedule list reports the error
	}
	for at := s.Due; at > 0 && timetable.Covers(at) && at+s.Delay() < until; at = timetable.Next(at) {
		if len(d.Times) == maxDueTimes {
			d.More = true
			break
		}
		d.Times = append(d.Times, at+s.Delay())
	}
	return d
}
