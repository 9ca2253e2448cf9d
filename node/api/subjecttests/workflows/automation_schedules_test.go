package workflows

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/automation"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/google/go-cmp/cmp"
)

func TestScheduleLifecycle(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.Register(w, "shop", map[string]apitype.Definition{"report": {Parameters: []apitype.Parameter{{Name: "day"}}},
		"pay": {Parameters: []apitype.Parameter{{Name: "to"}, {Name: "amount", Schema: json.RawMessage(`{"title":"a decimal number","type":["number","string"]}`)}}}})
	bodyPrefix := `{"workspaceId":"` + w + `","name":"nightly"`
	schedules := func() (doc map[string]apitype.Schedule) {
		t.Helper()
		if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/schedules", "").Body.Bytes(), &doc); err != nil {
			t.Fatal(err)
		}
		return doc
	}
	apitest.MustChange(t, s, "create_schedule", bodyPrefix+`,"module":"shop","target":"report","arguments":[],"namedArguments":{"day":["json","1"]},"cron":"30 2 * * *","timezone":"Europe/Berlin"}`)
	got := schedules()["nightly"]
	if got.Next == nil || len(got.Arguments) != 1 || *got.Cron != "30 2 * * *" || got.Overlap != "skip" || string(got.CatchUp) != "3600000" {
		t.Errorf("created %+v", got)
	}
	var next struct{ Times []string }
	if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/api/schedule_times?count=3&workspaceId="+w+"&name=nightly", "").Body.Bytes(), &next); err != nil {
		t.Fatal(err)
	}
	for _, at := range next.Times {
		if !strings.Contains(at, "T02:30:00+0") && !strings.Contains(at, "T03:00:00+0") {
			t.Errorf("due at %s", at)
		}
	}
	if len(next.Times) != 3 {
		t.Errorf("due at %v", next.Times)
	}
	apitest.MustChange(t, s, "update_schedule", bodyPrefix+`,"every":900000,"overlap":"queue","catchUp":"all","arguments":[["json","2"]]}`)
	apitest.MustChange(t, s, "pause_schedule", bodyPrefix+`}`)
	got = schedules()["nightly"]
	if got.Cron != nil || *got.Every != 900_000 || got.Overlap != "queue" || string(got.CatchUp) != `"all"` || got.Timezone != "Europe/Berlin" || !got.Paused || got.Next != nil {
		t.Errorf("updated schedule = %+v", got)
	}
	var run struct{ RunID string }
	if err := json.Unmarshal(apitest.DoRequest(s, "POST", "/api/run_schedule", bodyPrefix+`}`).Body.Bytes(), &run); err != nil || m.Store.View().Run(run.RunID) == nil {
		t.Errorf("run %q: %v", run.RunID, err)
	}
	if step := m.Store.View().Step(state.StepID{Run: run.RunID, Number: 1}); step == nil || string(step.Arguments[0].Data) != "2" {
		t.Errorf("root step = %+v", step)
	}
	apitest.MustChange(t, s, "delete_schedule", bodyPrefix+`}`)
	backfill := func(values string) string {
		return `{"workspaceId":"` + w + `","name":"days","module":"shop","target":"report","arguments":[],"each":{"argument":"day","atMost":2,"values":` + values + `}}`
	}
	for _, values := range []string{`[]`, `[{"a":1}]`, `3`} {
		apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/create_schedule", backfill(values)), 400, "bad_request", apitest.Details{"each": "invalid"})
	}
	apitest.MustChange(t, s, "create_schedule", backfill(`["2026-01-01","2026-01-02",3]`))
	if row := m.Store.View().Schedule(w, "days"); row == nil || strings.Join(row.Plan.Each.Values, " ") != `"2026-01-01" "2026-01-02" 3` || string(row.Plan.Arguments[0].Data) != `"2026-01-01"` {
		t.Errorf("the backfill is %+v", row)
	}
	apitest.MustChange(t, s, "create_schedule", `{"workspaceId":"`+w+`","name":"payments","module":"shop","target":"pay","arguments":[["json","1.10"]],"each":{"argument":"amount","atMost":2,"values":[1.10,2]}}`)
	if row := m.Store.View().Schedule(w, "payments"); row == nil || strings.Join(row.Plan.Each.Values, " ") != `"1.10" "2"` {
		t.Errorf("backfill with decimal values = %+v", row)
	}
	apitest.MustChange(t, s, "delete_schedule", `{"workspaceId":"`+w+`","name":"payments"}`)
	if e := schedules()["days"].Each; e == nil || e.Total != 3 || e.Done != 0 || e.Argument != "day" {
		t.Errorf("the backfill is shown as %+v", e)
	}
	apitest.MustChange(t, s, "delete_schedule", `{"workspaceId":"`+w+`","name":"days"}`)
	if diff := cmp.Diff(map[string]apitype.Schedule{}, schedules()); diff != "" {
		t.Error(diff)
	}
}

func TestScheduleRefusals(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.Register(w, "shop", map[string]apitype.Definition{"report": {}, "sum": {Parameters: []apitype.Parameter{{Name: "a"}}}})
	bodyPrefix := `{"workspaceId":"` + w + `","name":"nightly","module":"shop","target":"report","arguments":[]`
	for _, c := range []struct{ body, code, message string }{
		{`{}`, "bad_request", ""},
		{bodyPrefix + `}`, "bad_request", "either a cron expression or an interval"},
		{bodyPrefix + `,"cron":"* * 31 2 *"}`, "bad_request", `"* * 31 2 *" never fires`},
		{bodyPrefix + `,"cron":"@daily","catchUp":"some"}`, "bad_request", ""},
		{bodyPrefix + `,"cron":"@daily","overlap":"some"}`, "bad_request", "skip, queue, cancel or allow"},
		{strings.Replace(bodyPrefix, "report", "nothing", 1) + `,"cron":"@daily"}`, "not_found", "nothing"},
		{strings.Replace(bodyPrefix, "[]", `[["json","1"]]`, 1) + `,"cron":"@daily"}`, "bad_request", "takes no arguments"},
		{strings.NewReplacer("report", "sum", "[]", `[["value","{\"data\":1,\"exact\":\"gASILg==\"}"]]`).Replace(bodyPrefix) + `,"cron":"@daily"}`, "bad_request", "must be plain values"},
	} {
		resp := apitest.DoRequest(s, "POST", "/api/create_schedule", c.body)
		var apiErr apitype.Error
		if err := json.Unmarshal(resp.Body.Bytes(), &apiErr); err != nil || apiErr.Code != c.code || !strings.Contains(apiErr.Message, c.message) {
			t.Errorf("%s: got %s", c.body, resp.Body)
		}
	}
}

// The latest runs are shown with their outcomes, even though most of them have been archived.
func TestSchedulesShowRunOutcomes(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.OpenSession("sess1", "n1", "alpha", apitest.WorkflowTarget("m", "t"))
	run := m.Submit(w, "m", "t").RunID
	m.Archive.Runs = []archive.Run{{Run: "Rother", Module: "m", Target: "t", CreatedAt: 5, Outcome: "value"}, {Run: "Rbad", Module: "m", Target: "t", CreatedAt: 5, Outcome: "error"},
		{Run: "Rgood", Module: "m", Target: "t", CreatedAt: 6, Outcome: "value"}}
	scratch := m.Store.Scratch()
	if err := scratch.Try(func(tx *state.Tx) error {
		plan := state.Plan{Module: "m", Target: "t", Cron: "@daily"}
		tx.Put(&state.Schedule{Workspace: w, Name: "a", Plan: plan, History: []state.Outcome{
			{At: 1, Run: "Rgone", DecidedAt: 1}, {At: 2, Skipped: "missed", DecidedAt: 2}, {At: 4, Run: "Rbad", DecidedAt: 5}, {At: 6, Run: "Rgood", DecidedAt: 6}}})
		tx.Put(&state.Schedule{Workspace: w, Name: "b", Plan: plan, History: []state.Outcome{{At: 7, Run: run, DecidedAt: 7}}})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if data, err := scratch.Entry(m.Now()).Encode(); err != nil || m.Store.Apply(data) != nil {
		t.Fatal(err)
	}
	for query, want := range map[string]string{"": "a: - - - completed b: running", "?name=a": "a: - - failed completed", "?name=b": "b: running", "?name=c": ""} {
		var doc map[string]apitype.Schedule
		if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/schedules"+query, "").Body.Bytes(), &doc); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, name := range slices.Sorted(maps.Keys(doc)) {
			got = append(got, name+":")
			for _, o := range doc[name].Past {
				if o.Status == nil {
					got = append(got, "-")
				} else {
					got = append(got, *o.Status)
				}
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: got %q, want %q", query, got, want)
		}
	}
}

// The due times include every schedule that will start runs, and a truncated list is marked as
// such.
func TestDueTimes(t *testing.T) {
	t.Parallel()
	m := apitest.NewClockedNode(t) // on December 31, "yearly" would be due too
	s, w := m.Server(nil)
	m.Register(w, "shop", map[string]apitype.Definition{"report": {}})
	for name, timing := range map[string]string{"often": `"every":60000`, "nightly": `"cron":"0 2 * * *"`, "yearly": `"cron":"0 2 1 1 *"`, "off": `"every":60000,"paused":true`} {
		apitest.MustChange(t, s, "create_schedule", `{"workspaceId":"`+w+`","name":"`+name+`","module":"shop","target":"report",`+timing+`}`)
	}
	var doc apitype.Upcoming
	if err := json.Unmarshal(apitest.DoRequest(s, "GET", "/api/due_times?hours=24&workspaceId="+w, "").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	frequent := doc.Schedules["often"]
	if len(doc.Schedules) != 2 || len(frequent.Times) != automation.MaxDueTimes || !frequent.More || frequent.Times[1]-frequent.Times[0] != 60_000 || len(doc.Schedules["nightly"].Times) != 1 {
		t.Errorf("%+v", doc)
	}
}
