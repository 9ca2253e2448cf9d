package workflows

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/membership"
)

// newPipelineServer returns a node on which nightly has called daily for the previous day, for five years
// until January 2026. It has skipped January 6 and 7, and has failed on January 9 before the call. One
// weekly report has used January 1, which has been restated since.
func newPipelineServer(t *testing.T) (*api.Server, string) {
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.Must(membership.RaiseSchemaNow())
	m.Register(w, "shop", map[string]apitype.Definition{"nightly": {}, "daily": {}, "weekly": {}, "idle": {}})
	due := func(day int) time.Time { return time.Date(2026, 1, day, 2, 0, 0, 0, time.UTC) }
	success := func(target string, key state.PeriodKey, at time.Time) *state.Period {
		return &state.Period{
			Workspace: w, Module: "shop", Target: target, PeriodKey: key, Run: "Rgone", Outcome: state.ResultValue,
			ScheduledAt: at.UnixMilli(), StartedAt: 1, EndedAt: 2, Content: 1, Version: 4, Commit: "abc+",
		}
	}
	scratch := m.Store.Scratch()
	err := scratch.Try(func(tx *state.Tx) error {
		for day := 10; day > 10-5*365; day-- {
			nightly := success("nightly", state.PeriodKey{Time: due(day).UnixMilli()}, due(day))
			daily := success("daily", state.PeriodKey{Arguments: due(day - 1).Format(`{"day":"2006-01-02"}`)}, due(day))
			switch day {
			case 6, 7:
				continue
			case 9:
				nightly.Outcome = state.ResultError
				nightly.Error = "OSError"
				tx.Put(nightly)
				continue
			case 2:
				daily.Change = &state.PeriodChange{At: due(10).UnixMilli()}
				monday := time.Date(2025, 12, 29, 0, 0, 0, 0, time.UTC)
				weekly := success("weekly", state.PeriodKey{Time: monday.UnixMilli(), Unit: state.UnitWeek}, due(5))
				weekly.Uses = []state.Use{
					{Kind: state.UseChild, Target: daily.Ref().Target, ID: daily.ID(), Content: 3},
				}
				tx.Put(weekly)
			}
			tx.Put(nightly)
			tx.Put(daily)
		}
		tx.Put(&state.Schedule{
			Workspace: w, Name: "night", ReadsTime: true,
			Plan: state.Plan{Module: "shop", Target: "nightly", Cron: "0 2 * * *"},
			Gaps: []state.Gap{{First: due(6).UnixMilli(), Last: due(7).UnixMilli(), Skipped: "overlap"}},
		})
		for _, caller := range []string{"nightly", "weekly"} {
			tx.Put(&state.Series{Workspace: w, Module: "shop", Target: caller, Calls: []string{"shop/daily"}})
		}
		tx.Put(
			&state.Series{
				Workspace:     w,
				Module:        "shop",
				Target:        "daily",
				Schedules:     []string{"night"},
				RecordedSince: 1,
			},
		)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if data, err := scratch.Entry(m.Now()).Encode(); err != nil || m.Store.Apply(data) != nil {
		t.Fatal("the rows were not stored: ", err)
	}
	return s, "?workspaceId=" + w + "&workflow=shop/"
}

func getPeriodsDoc[T any](t *testing.T, s *api.Server, path string) (doc T) {
	t.Helper()
	response := apitest.DoRequest(s, "GET", path, "")
	if err := json.Unmarshal(response.Body.Bytes(), &doc); err != nil || response.Code != http.StatusOK {
		t.Fatalf("%s: %s", path, response.Body)
	}
	return doc
}

func TestListPeriods(t *testing.T) {
	t.Parallel()
	s, query := newPipelineServer(t)
	list := func(rest string) apitype.Periods {
		return getPeriodsDoc[apitype.Periods](t, s, "/api/periods"+query+rest)
	}
	check := func(rest string, want ...string) {
		t.Helper()
		var got []string
		for _, p := range list(rest).Periods {
			got = append(got, strings.TrimSpace(p.Label+" "+p.Status+" "+p.Why))
		}
		if strings.Join(got, "\n") != strings.Join(want, "\n") {
			t.Errorf("%s:\n%s", rest, strings.Join(got, "\n"))
		}
	}
	check("daily&from=2026-01-06&to=2026-01-08",
		"2026-01-08 failed shop/nightly has not called it for 2026-01-09 02:00: OSError",
		"2026-01-07 done",
		"2026-01-06 missing shop/nightly has not called it for 2026-01-07 02:00: schedule night skipped this time (overlap)",
	)
	check("nightly&status=failed,outdated", "2026-01-09 02:00 failed OSError")
	check("weekly&from=2026-01",
		"week of 2025-12-29 outdated shop/daily for 2026-01-01 has a new result in run Rgone")
	check("daily&dated=false")
	check("idle")

	doc := list("daily&limit=1000")
	rest := list("daily&limit=1000&cursor=" + *doc.Cursor)
	if len(doc.Periods)+len(rest.Periods) != 5*365 || rest.Cursor != nil ||
		rest.Periods[0].Day >= doc.Periods[999].Day {
		t.Errorf("the pages have %d and %d periods", len(doc.Periods), len(rest.Periods))
	}
	want := apitype.PeriodCounts{Done: 5*365 - 3, Failed: 1, Missing: 2}
	if doc.Counts != want || !doc.Recorded || len(doc.Downstream) != 2 {
		t.Errorf("counts %+v, recorded %v, downstream %v", doc.Counts, doc.Recorded, doc.Downstream)
	}
	if p := doc.Periods[0]; !p.RunDeleted || p.Commit != "abc+" || p.Arguments["day"] != "2026-01-09" {
		t.Errorf("the latest period is %+v", p)
	}
	for rest, status := range map[string]int{
		"unknown": 404, "": 400, "daily&status=late": 400, "daily&to=2026-1-5": 400, "daily&to=2026-01-05T02:00:00": 400,
		"daily&cursor=x": 400, "daily&dated=1": 400,
	} {
		if got := apitest.DoRequest(s, "GET", "/api/periods"+query+rest, ""); got.Code != status {
			t.Errorf("%s: %d %s", rest, got.Code, got.Body)
		}
	}
}

func TestPeriodCalendar(t *testing.T) {
	t.Parallel()
	s, query := newPipelineServer(t)
	for rest, want := range map[string]string{
		"daily&columns=7": "day 2026-01-04..2026-01-10 <2026-01-03T23 >" +
			" self daily: done missing missing done failed done -;" +
			" downstream weekly: outdated - - - - - -;" +
			" downstream nightly: done done missing missing done failed done;",
		"weekly&columns=3&unit=day&to=2026-01-02": "day 2025-12-31..2026-01-02 <2025-12-30T23 >2026-01-05" +
			" upstream daily: done done done; self weekly: outdated*3;",
		"weekly&columns=2": "week 2025-12-29..2026-01-11 <2025-12-28T23 >" +
			" upstream daily: done failed; self weekly: outdated -;",
		"nightly&columns=2&unit=month": "month 2025-12..2026-01 <2025-11-30T23 >" +
			" upstream daily: done failed; self nightly: done failed;",
		"nightly&columns=2&unit=hour": "hour 2026-01-10T01..2026-01-10T02 <2026-01-09T23 >" +
			" upstream daily: - -; self nightly: - done;",
		"idle": "day",
	} {
		doc := getPeriodsDoc[apitype.PeriodCalendar](t, s, "/api/period_calendar"+query+rest)
		got := doc.Unit
		if n := len(doc.Columns); n > 0 {
			got += fmt.Sprintf(" %s..%s <%s >%s", doc.Columns[0].From, doc.Columns[n-1].To, doc.Earlier, doc.Later)
		}
		for _, row := range doc.Rows {
			got += " " + row.Relation + " " + strings.TrimPrefix(row.Workflow, "shop/") + ":"
			for _, cell := range row.Cells {
				got += " " + cmp.Or(cell.Status, "-")
				if cell.Span > 1 {
					got += fmt.Sprint("*", cell.Span)
				}
			}
			got += ";"
		}
		if got != want {
			t.Errorf("%s:\n got %s\nwant %s", rest, got, want)
		}
	}
}
