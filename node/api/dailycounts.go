package api

import (
	"cmp"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// mostDays is how far back whole days are counted.
const mostDays = 90

// daysDoc counts the runs of the last days by workflow and state.
type daysDoc struct {
	Days []int64 `json:"days"` // when each day began, ms; the last one is today
	// Workflows have, by module/name, what was started on each day, by state.
	Workflows map[string][]map[string]int `json:"workflows"`
}

// dayBefore is when a day began, so many days before a moment. In some zones, the clocks of one day a year skip midnight.
func dayBefore(now time.Time, back int) time.Time {
	day := time.Date(now.Year(), now.Month(), now.Day()-back, 0, 0, 0, 0, now.Location())
	if noon := time.Date(now.Year(), now.Month(), now.Day()-back, 12, 0, 0, 0, now.Location()); day.Day() != noon.Day() {
		_, day = day.ZoneBounds()
	}
	return day
}

// days counts the runs of whole days, as the calendar of a time zone has them.
func (s *Server) days(w http.ResponseWriter, r *http.Request) (*daysDoc, error) {
	filter, err := parseRunFilter(r)
	if err != nil {
		return nil, err
	}
	count, err := fields.IntParam(r.URL.Query(), "days", 30, 1, mostDays)
	if err != nil {
		return nil, err
	}
	zone, err := timezones.Load(cmp.Or(r.URL.Query().Get("timezone"), "UTC"))
	if err != nil || zone == time.Local {
		return nil, invalid("timezone", "invalid", fields.Quote(r.URL.Query().Get("timezone"))+" is no time zone: give a name such as Europe/Berlin")
	}
	reading, err := s.readWorkspace(w, r, filter.workspace)
	if err != nil {
		return nil, err
	}
	now := time.UnixMilli(max(time.Now().UnixMilli(), reading.View.Time())).In(zone)
	doc := daysDoc{Workflows: map[string][]map[string]int{}}
	place := map[int]int{} // of a day, by its number in the calendar
	for back := int(count) - 1; back >= 0; back-- {
		day := dayBefore(now, back)
		place[day.Year()*1000+day.YearDay()] = len(doc.Days)
		doc.Days = append(doc.Days, day.UnixMilli())
	}
	add := func(name, status string, createdAt int64) {
		at := time.UnixMilli(createdAt).In(zone)
		i, found := place[at.Year()*1000+at.YearDay()]
		if !found {
			return // the clock of the mesh is ahead
		}
		if doc.Workflows[name] == nil {
			for range doc.Days {
				doc.Workflows[name] = append(doc.Workflows[name], map[string]int{})
			}
		}
		doc.Workflows[name][i][status]++
	}
	filter.since = doc.Days[0]
	waiting := newWaiting(reading.View, filter.workspace)
	for run := range filter.live(reading.View) {
		status, _, _ := waiting.status(reading.View, run)
		add(run.Module+"/"+run.Target, status, run.CreatedAt)
	}
	for run, err := range s.Archive.Each(r.Context(), reading.View, archive.Query{Workspace: filter.workspace, Module: filter.module, Target: filter.target, Since: filter.since}) {
		if err != nil {
			return nil, err
		}
		add(run.Module+"/"+run.Target, statusOf(run.Outcome), run.CreatedAt)
	}
	return &doc, nil
}
