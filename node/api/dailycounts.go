package api

import (
	"cmp"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// dayBefore returns the start of the day that is daysAgo days before now. In some time zones, the
// clocks skip midnight on one day a year.
func dayBefore(now time.Time, daysAgo int) time.Time {
	day := time.Date(now.Year(), now.Month(), now.Day()-daysAgo, 0, 0, 0, 0, now.Location())
	if noon := time.Date(now.Year(), now.Month(), now.Day()-daysAgo, 12, 0, 0, 0, now.Location()); day.Day() != noon.Day() {
		_, day = day.ZoneBounds()
	}
	return day
}

// days counts runs per calendar day in a time zone.
func (s *Server) days(w http.ResponseWriter, r *http.Request) (*apitype.Days, error) {
	var params apitype.DaysQuery
	filter, err := parseRunQuery(r, &params)
	if err != nil {
		return nil, err
	}
	zone, err := timezones.Load(cmp.Or(params.Timezone, "UTC"))
	if err != nil || zone == time.Local {
		return nil, invalid("timezone", "invalid", fields.Quote(params.Timezone)+" is not a valid time zone: use a name such as Europe/Berlin")
	}
	snap, err := s.readWorkspace(w, r, filter.workspace)
	if err != nil {
		return nil, err
	}
	now := time.UnixMilli(max(time.Now().UnixMilli(), snap.View.Time())).In(zone)
	doc := apitype.Days{Workflows: map[string][]map[string]int{}}
	dayIndex := map[int]int{} // index in doc.Days, by year and day of year
	for daysAgo := int(params.Days) - 1; daysAgo >= 0; daysAgo-- {
		day := dayBefore(now, daysAgo)
		dayIndex[day.Year()*1000+day.YearDay()] = len(doc.Days)
		doc.Days = append(doc.Days, day.UnixMilli())
	}
	add := func(name, status string, createdAt int64) {
		at := time.UnixMilli(createdAt).In(zone)
		i, found := dayIndex[at.Year()*1000+at.YearDay()]
		if !found {
			return // the mesh clock is ahead
		}
		if doc.Workflows[name] == nil {
			for range doc.Days {
				doc.Workflows[name] = append(doc.Workflows[name], map[string]int{})
			}
		}
		doc.Workflows[name][i][status]++
	}
	filter.since = doc.Days[0]
	waiting := newWaitingRuns(snap.View, filter.workspace)
	for run := range filter.live(snap.View) {
		status, _, _ := waiting.status(snap.View, run)
		add(run.Module+"/"+run.Target, status, run.CreatedAt)
	}
	for run, err := range s.Archive.Each(r.Context(), snap.View, archive.Query{Workspace: filter.workspace, Module: filter.module, Target: filter.target, Since: filter.since}) {
		if err != nil {
			return nil, err
		}
		add(run.Module+"/"+run.Target, outcomeStatus(run.Outcome), run.CreatedAt)
	}
	return &doc, nil
}
