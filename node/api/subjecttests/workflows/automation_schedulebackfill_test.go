package workflows

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// backfillRig is a node with a schedule named s.
type backfillRig struct {
	*apitest.MemoryNode
	api       *api.Server
	workspace string
}

func newBackfillRig(t *testing.T, row state.Schedule) backfillRig {
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.Must(&schedules.SetCalendar{Name: "bank", Country: new("DE")})
	row.Workspace, row.Name, row.Plan.Module, row.Plan.Target = w, "s", "m", "t"
	m.PutRow(&row)
	return backfillRig{m, s, w}
}

func (r backfillRig) post(from, to, extra string) *httptest.ResponseRecorder {
	return apitest.DoRequest(r.api, "POST", "/api/backfill_schedule", fmt.Sprintf(`{"workspaceId":%q,"name":"s","from":%q,"to":%q%s}`, r.workspace, from, to, extra))
}

func (r backfillRig) backfill(from, to, extra string) (doc apitype.ScheduleBackfill) {
	r.T.Helper()
	if resp := r.post(from, to, extra); resp.Code != 200 || json.Unmarshal(resp.Body.Bytes(), &doc) != nil {
		r.T.Fatalf("%d %s", resp.Code, resp.Body)
	}
	return doc
}

func (r backfillRig) runs(query string) (doc apitype.ScheduleRuns) {
	r.T.Helper()
	if resp := apitest.DoRequest(r.api, "GET", "/api/schedule_runs?workspaceId="+r.workspace+query, ""); resp.Code != 200 || json.Unmarshal(resp.Body.Bytes(), &doc) != nil {
		r.T.Fatalf("%d %s", resp.Code, resp.Body)
	}
	return doc
}

func TestScheduleBackfillTimes(t *testing.T) {
	t.Parallel()
	const berlin = "Europe/Berlin"
	for _, c := range []struct {
		name, from, to string
		plan           state.Plan
		want           string
	}{
		{"skipped hour", "2025-03-29", "2025-03-31", state.Plan{Cron: "30 2 * * *", Zone: berlin}, "03-29T02:30:00+01:00 03-30T03:00:00+02:00 03-31T02:30:00+02:00"},
		{"repeated hour", "2025-10-26", "2025-10-26", state.Plan{Cron: "30 2 * * *", Zone: berlin}, "10-26T02:30:00+02:00"},
		{"hourly", "2025-10-26 01:00", "2025-10-26T03:00", state.Plan{Cron: "@hourly", Zone: berlin}, "10-26T01:00:00+02:00 10-26T02:00:00+02:00 10-26T02:00:00+01:00 10-26T03:00:00+01:00"},
		{"skipped midnight", "2025-09-07", "2025-09-07", state.Plan{Cron: "0 0,23 * * *", Zone: "America/Santiago"}, "09-07T01:00:00-03:00 09-07T23:00:00-03:00"},
		{"far east", "2025-05-01", "2025-05-01", state.Plan{Cron: "@daily", Zone: "Pacific/Kiritimati"}, "05-01T00:00:00+14:00"},
		{"Easter", "2025-04-17", "2025-04-22", state.Plan{Cron: "@daily", Zone: berlin, Calendar: "bank"}, "04-17T00:00:00+02:00 04-22T00:00:00+02:00"},
		{"moved", "2025-05-01", "2025-05-31", state.Plan{Cron: "@monthly", Calendar: "bank", FreeDay: "after"}, "05-02T00:00:00Z"},
		{"interval", "2025-05-01T00:00:00Z", "2025-05-01T12:00:00Z", state.Plan{Every: 12 * runs.Hour}, "05-01T00:00:00Z 05-01T12:00:00Z"},
	} {
		r := newBackfillRig(t, state.Schedule{Plan: c.plan})
		doc := r.backfill(c.from, c.to, "")
		var got []string
		for _, e := range r.runs("&name=" + doc.Backfill).Entries {
			got = append(got, strings.TrimPrefix(e.Time, "2025-"))
		}
		if strings.Join(got, " ") != c.want || doc.Runs != len(got) {
			t.Errorf("%s: %d runs at %v, want %s", c.name, doc.Runs, got, c.want)
		}
		if again := r.backfill(c.from, c.to, ""); !again.Exists || again.Backfill != doc.Backfill {
			t.Errorf("%s, repeated: %+v", c.name, again)
		}
		if other := r.backfill(c.from, c.to, `,"backfill":"other"`); other.Runs != 0 || other.InProgress != doc.Runs {
			t.Errorf("%s, while it is in progress: %+v", c.name, other)
		}
		apitest.CheckRefusal(t, r.post(c.from, c.to, `,"refresh":{}`), 400, "bad_request", nil)
		changed := *r.Store.View().Schedule(r.workspace, "s")
		changed.Plan.Arguments = []state.Value{{Data: []byte("1")}}
		if r.PutRow(&changed); r.backfill(c.from, c.to, "").Exists {
			t.Errorf("%s: the backfill with the old arguments is continued", c.name)
		}
	}
}

func TestScheduleBackfillRefusals(t *testing.T) {
	t.Parallel()
	r := newBackfillRig(t, state.Schedule{Plan: state.Plan{Cron: "@hourly", Calendar: "bank"}})
	future := time.Now().AddDate(0, 0, 3).Format(time.DateOnly)
	for _, c := range []struct{ from, to, extra, want string }{
		{"2025-02-30", "2025-03-01", "", "not a valid date"},
		{"2025-03-04", "2025-03-03", "", "before it starts"},
		{"2025-03-03", future, "", "in the future"},
		{"1969-03-03", "2025-03-03", "", "too early"},
		{"2025-01-01", "2025-12-31", "", "the first 1000 end at 2025-02-28T15:00:00Z"},
		{"2025-03-01", "2025-03-02", "", "no past times"},
		{"2024-12-24", "2025-01-02", "", "known only from 2025-01-01"},
		{"2025-03-03", "2025-03-03", `,"atMost":0`, "1 to 100 concurrent runs"},
		{"2025-03-03", "2025-03-03", `,"backfill":"s"`, "already defined"},
	} {
		if resp := r.post(c.from, c.to, c.extra); resp.Code != 400 || !strings.Contains(resp.Body.String(), c.want) {
			t.Errorf("%+v: %d %s", c, resp.Code, resp.Body)
		}
	}
}

func TestScheduleHistory(t *testing.T) {
	t.Parallel()
	day := func(n int) int64 { return time.Date(2025, 5, n, 0, 0, 0, 0, time.UTC).UnixMilli() }
	r := newBackfillRig(t, state.Schedule{Plan: state.Plan{Cron: "@daily"}, CreatedAt: day(1) - 1, Paused: true, Due: day(11),
		History: []state.Outcome{{At: day(9), Skipped: "missed"}, {At: day(10), Run: "Rdeleted"}}})
	add := func(id, schedule, outcome string, at, createdAt int64, preview archive.RunPreview) {
		preview.Schedule, preview.ScheduledAt = schedule, at
		r.Archive.Runs = append(r.Archive.Runs, archive.Run{Run: id, Module: "m", Target: "t", CreatedAt: createdAt, Outcome: outcome, RunPreview: preview})
	}
	add("Rgood", "s", "value", day(3), day(3), archive.RunPreview{})
	add("Rbad", "s", "error", day(4), day(4), archive.RunPreview{})
	add(
		"Rfixed",
		"deleted-backfill",
		"value",
		day(4),
		day(12),
		archive.RunPreview{Labels: state.Labels{state.BackfillLabel: "s"}},
	)
	add("Rmanual", "s", "value", day(5)+runs.Hour, day(5)+runs.Hour, archive.RunPreview{Manual: true})
	add("Rother", "other", "value", day(6), day(6), archive.RunPreview{})
	r.PutRow(&state.Pack{ID: "P1", Workspace: r.workspace, First: day(1), Last: day(10), Runs: state.JoinIDs("Rgood", "Rbad", "Rfixed", "Rmanual", "Rother"), Removed: "Rdeleted\nRold\n"})

	const want = `05-11 x2 missing skipped: paused
05-10 unknown the record of run Rdeleted was removed
05-09 missing skipped: missed
05-06 x3 missing
05-05 Rmanual completed manual
05-05 missing
05-04 Rfixed completed deleted-backfill
05-04 Rbad failed
05-03 Rgood completed
05-01 x2 unknown the history does not go back this far`
	for _, limit := range []int{3, 50} {
		var lines []string
		for before := new(day(13)); before != nil && len(lines) < 20; {
			page := r.runs(fmt.Sprintf("&name=s&limit=%d&before=%d", limit, *before))
			for _, e := range page.Entries {
				line := fmt.Sprintf("%s x%d %s %s %s %s manual=%t", e.Time[5:10], e.Count, e.RunID, e.Status, e.Detail, e.Backfill, e.Manual)
				lines = append(lines, strings.Join(strings.Fields(strings.NewReplacer("x0", "", "manual=false", "", "=true", "").Replace(line)), " "))
			}
			if before = page.Cursor; page.RunCount != 4 {
				t.Errorf("counted %d runs, want 4", page.RunCount)
			}
		}
		if got := strings.Join(lines, "\n"); got != want {
			t.Errorf("pages of %d:\n%s", limit, got)
		}
	}
	all := r.backfill("2025-05-01", "2025-05-12", `,"dryRun":true`)
	if all.Runs != 12 || all.Succeeded != 2 || all.Unknown != 3 || !strings.Contains(all.Warning, "2 scheduled times already succeeded") {
		t.Errorf("all times: %+v", all)
	}
	if r.Store.View().Schedule(r.workspace, all.Backfill) != nil {
		t.Error("a dry run has created the backfill")
	}
	if rest := r.backfill("2025-05-03", "2025-05-05", `,"skipSucceeded":true`); rest.Runs != 1 || rest.Warning != "" {
		t.Errorf("without the successes: %+v", rest)
	}
	add(
		"Rrefresh",
		"deleted-backfill",
		"error",
		day(3),
		day(12),
		archive.RunPreview{Labels: state.Labels{state.BackfillLabel: "s"}},
	)
	if rest := r.backfill("2025-05-03", "2025-05-04", `,"skipSucceeded":true`); rest.Runs != 1 || !strings.Contains(rest.Warning, "1 scheduled time failed after an earlier success") {
		t.Errorf("after a failure that followed a success: %+v", rest)
	}
}

func TestIntervalNote(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		plan state.Plan
		want bool
	}{
		{state.Plan{Every: 24 * runs.Hour, Zone: "Europe/Berlin"}, true},
		{state.Plan{Every: 7 * 24 * runs.Hour, Zone: "Asia/Tokyo"}, true},
		{state.Plan{Every: 24 * runs.Hour, Zone: "UTC"}, false},
		{state.Plan{Every: 24 * runs.Hour}, false},
		{state.Plan{Every: 6 * runs.Hour, Zone: "Europe/Berlin"}, false},
		{state.Plan{Cron: "@daily", Zone: "Europe/Berlin"}, false},
	} {
		r := newBackfillRig(t, state.Schedule{Plan: c.plan})
		body := apitest.DoRequest(r.api, "GET", "/topics/workspaces/"+r.workspace+"/schedules", "").Body.String()
		deployed := schedules.DeclaredNotes([]core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{{Name: "t", Schedule: &c.plan}, {Name: "plain"}}}})
		if strings.Contains(body, "use a cron expression") != c.want || len(deployed) > 0 != c.want {
			t.Errorf("%+v: %s, on deploy %q", c.plan, body, deployed)
		}
	}
}

// The failure of a scheduled run is resolved by a backfill of its time, but not of another time.
func TestBackfillResolvesScheduledFailure(t *testing.T) {
	t.Parallel()
	failed := archive.Run{Module: "m", Target: "t", CreatedAt: 2000, CompletedAt: 2001, Outcome: "error", RunPreview: archive.RunPreview{Schedule: "s", ScheduledAt: 2000}}
	for at, want := range map[int64]bool{2000: true, 1000: false} {
		r := newBackfillRig(t, state.Schedule{Plan: state.Plan{Cron: "@daily"}})
		r.Archive.Runs = []archive.Run{failed, {Module: "m", Target: "t", CreatedAt: 3000, Outcome: "value",
			RunPreview: archive.RunPreview{
				Schedule:    "b",
				ScheduledAt: at,
				Labels:      state.Labels{state.BackfillLabel: "s"},
			},
		},
		}
		r.PutPack(r.workspace)
		if got := apitest.GetOverview(t, r.api, r.workspace).FailingCount == 0; got != want {
			t.Errorf("after a backfill of %d: resolved = %t", at, got)
		}
	}
}

func TestCronWarnings(t *testing.T) {
	t.Parallel()
	const want = "fri/2 means fri in every week"
	plan := state.Plan{Cron: "0 9 * * fri/2"}
	r := newBackfillRig(t, state.Schedule{Plan: plan})
	if body := apitest.DoRequest(r.api, "GET", "/topics/workspaces/"+r.workspace+"/schedules", "").Body.String(); !strings.Contains(body, want) {
		t.Errorf("the schedule has no note: %s", body)
	}
	workflows := []core.WorkflowDefinition{{Name: "t", Schedule: &plan}, {Name: "u", Trigger: &state.Source{Expect: plan.Cron}}}
	if notes := schedules.DeclaredNotes([]core.ModuleManifest{{Module: "m", Workflows: workflows}}); strings.Count(strings.Join(notes, ""), want) != 2 {
		t.Errorf("on deploy: %q", notes)
	}
}

// A backfill leaves out the work that has succeeded, also if the schedule was edited or recreated since.
func TestBackfillAfterScheduleChanges(t *testing.T) {
	t.Parallel()
	at := func(day int) int64 { return time.Date(2025, 5, day, 6, 30, 0, 0, time.UTC).UnixMilli() }
	region := func(name string) []state.Value { return []state.Value{{Data: []byte(`"` + name + `"`)}} }
	for _, c := range []struct {
		name, cron, region    string
		createdAt             int64
		runs, unknown, listed int
	}{
		{"unchanged", "30 6 * * *", "eu", at(10), 1, 0, 3},
		{"later in the day", "0 7 * * *", "eu", at(10), 1, 0, 3},
		{"earlier in the day", "0 1 * * *", "eu", at(10), 1, 0, 3},
		{"twice a day", "0 7,19 * * *", "eu", at(10), 8, 8, 3},
		{"recreated", "30 6 * * *", "eu", at(20), 1, 0, 3},
		{"recreated for another region", "30 6 * * *", "us", at(20), 4, 0, 0},
	} {
		plan := state.Plan{Cron: c.cron, Arguments: region(c.region)}
		r := newBackfillRig(t, state.Schedule{Plan: plan, CreatedAt: c.createdAt})
		for day := 5; day <= 7; day++ {
			run := archive.Run{Run: fmt.Sprint("R", day), Module: "m", Target: "t", CreatedAt: at(11), Outcome: "value"}
			run.Schedule = "backfill"
			run.ScheduledAt = at(day)
			run.Labels = state.Labels{state.BackfillLabel: "s"}
			run.ArgumentsHash = archive.HashArguments(region("eu"))
			r.Archive.Runs = append(r.Archive.Runs, run)
		}
		doc := r.backfill("2025-05-05", "2025-05-08", `,"skipSucceeded":true,"dryRun":true`)
		if doc.Runs != c.runs || doc.Unknown != c.unknown {
			t.Errorf("%s: %+v", c.name, doc)
		}
		if entries := r.runs(fmt.Sprintf("&name=s&before=%d", at(9))).Entries; len(entries) != c.listed {
			t.Errorf("%s: the schedule lists %+v", c.name, entries)
		}
	}
}

// A success at one former time does not cover a day on which the work of another has failed.
func TestBackfillAfterPartialSuccess(t *testing.T) {
	t.Parallel()
	at := func(hour int) int64 { return time.Date(2025, 5, 5, hour, 0, 0, 0, time.UTC).UnixMilli() }
	for evening, want := range map[string]int{"value": 0, "error": 1} {
		r := newBackfillRig(t, state.Schedule{Plan: state.Plan{Cron: "0 20 * * *"}, CreatedAt: at(0)})
		for hour, outcome := range map[int]string{6: "value", 18: evening} {
			run := archive.Run{Run: fmt.Sprint("R", hour), Module: "m", Target: "t", CreatedAt: at(hour)}
			run.Outcome = outcome
			run.Schedule = "s"
			run.ScheduledAt = at(hour)
			r.Archive.Runs = append(r.Archive.Runs, run)
		}
		doc := r.backfill("2025-05-05", "2025-05-05", `,"skipSucceeded":true,"dryRun":true`)
		if doc.Runs != want || doc.Unknown != want {
			t.Errorf("after an evening with the outcome %s: %+v", evening, doc)
		}
	}
}
