package monitoring

import (
	"cmp"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// DayBefore returns the start of the day that is daysAgo days before now. In some time zones, the
// clocks skip midnight on one day a year.
func DayBefore(now time.Time, daysAgo int) time.Time {
	day := time.Date(now.Year(), now.Month(), now.Day()-daysAgo, 0, 0, 0, 0, now.Location())
	if noon := time.Date(now.Year(), now.Month(), now.Day()-daysAgo, 12, 0, 0, 0, now.Location()); day.Day() != noon.Day() {
		_, day = day.ZoneBounds()
	}
	return day
}

// Days counts runs per calendar day in a time zone.
func Days(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.Days, error) {
	var params apitype.DaysQuery
	filter, err := runs.ParseRunQuery(r, &params)
	if err != nil {
		return nil, err
	}
	zone, err := timezones.Load(cmp.Or(params.Timezone, "UTC"))
	if err != nil || zone == time.Local {
		return nil, base.Invalid("timezone", "invalid", fields.Quote(params.Timezone)+" is not a valid time zone: use a name such as Europe/Berlin")
	}
	snap, err := s.ReadWorkspace(w, r, filter.Workspace)
	if err != nil {
		return nil, err
	}
	now := time.UnixMilli(max(time.Now().UnixMilli(), snap.View.Time())).In(zone)
	doc := apitype.Days{Workflows: map[string][]map[string]int{}}
	for daysAgo := int(params.Days) - 1; daysAgo >= 0; daysAgo-- {
		doc.Days = append(doc.Days, DayBefore(now, daysAgo).UnixMilli())
	}
	indexed := runs.IndexRuns(r.Context(), s, snap.View, runindex.Query{Workspace: filter.Workspace, Since: doc.Days[0]})
	indexed.CountByPeriod(filter.MatchesWorkflow, doc.Days, func(k *runindex.Kind, day, count int) {
		name := k.Module + "/" + k.Target
		if doc.Workflows[name] == nil {
			for range doc.Days {
				doc.Workflows[name] = append(doc.Workflows[name], map[string]int{})
			}
		}
		doc.Workflows[name][day][runs.KindStatus(k)] += count
	})
	return &doc, cmp.Or(indexed.Err, r.Context().Err())
}
