package api

import (
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

// mostDue is how many due times are given for each schedule.
const mostDue = 200

// aheadDoc is what starts by itself until a moment. Times are milliseconds.
type aheadDoc struct {
	From      int64               `json:"from"`
	Until     int64               `json:"until"`
	Schedules map[string]dueTimes `json:"schedules"` // by name; without those that are paused, or not due in this time
	Runs      map[string]dueTimes `json:"runs"`      // that were submitted for a later time, by module/name
}

type dueTimes struct {
	Times []int64 `json:"times"`
	More  bool    `json:"more,omitempty"` // there are further ones before the end
}

// dueTimes gives the due times of all schedules in the next hours.
func (s *Server) dueTimes(w http.ResponseWriter, r *http.Request, params *apitype.DueTimesQuery) (*aheadDoc, error) {
	workspace := params.WorkspaceID
	reading, err := s.readWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	now := reading.View.Time()
	doc := aheadDoc{From: now, Until: now + params.Hours*hour, Schedules: map[string]dueTimes{}, Runs: map[string]dueTimes{}}
	for row := range reading.View.Schedules(workspace) {
		if due := dueUntil(reading.View, row, doc.Until); len(due.Times) > 0 {
			doc.Schedules[row.Name] = due
		}
	}
	for e := range reading.View.Unfinished(workspace) {
		if e.Step == 1 && e.Attempt == 1 && !e.Due && e.ExecuteAfter < doc.Until {
			name := e.Module + "/" + e.Target
			doc.Runs[name] = doc.Runs[name].with(e.ExecuteAfter)
		}
	}
	return &doc, nil
}

// with adds a time, and keeps the earliest ones.
func (d dueTimes) with(at int64) dueTimes {
	i, _ := slices.BinarySearch(d.Times, at)
	if d.Times = slices.Insert(d.Times, i, at); len(d.Times) > mostDue {
		d.Times, d.More = d.Times[:mostDue], true
	}
	return d
}

func dueUntil(v *state.View, s *state.Schedule, until int64) (d dueTimes) {
	if !s.Active() || s.Due == 0 || s.Plan.Each != nil {
		return d
	}
	table, err := scheduler.NewTimetable(v, s.Plan)
	if err != nil {
		return d // the list of schedules says what is wrong
	}
	for at := s.Due; at > 0 && table.Known(at) && at+s.Delay() < until; at = table.Next(at) {
		if len(d.Times) == mostDue {
			d.More = true
			break
		}
		d.Times = append(d.Times, at+s.Delay())
	}
	return d
}
